package command

import (
	"testing"
	"time"

	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/test/clitest"
)

func TestSecretCommandsShowValuesAndAskBeforeTheyChangeThem(t *testing.T) {
	const service = "waypoint.project.ProjectService/"
	w := newTestEnv(t)
	w.WriteProject("shop", "web")
	answer := &projectpb.GetSecretsResponse{Secrets: []*projectpb.GeneratedSecret{
		{Name: "key", Renew: true},
		{Name: "pw", Values: []*projectpb.SecretValue{
			{Recipe: "password of length 3", Text: "old", CreatedAt: clitest.Ago(5 * time.Hour)},
			{Text: "mine", CreatedAt: clitest.Ago(2 * time.Hour)},
		}},
	}}
	w.Cluster.Answer(service+"ListSecrets", answer)
	w.Cluster.Answer(service+"GetSecrets", answer)
	w.Cluster.Answer(service+"ChangeSecrets", &projectpb.ChangeSecretsResponse{})
	w.Prints(`
NAME  KIND                    SINCE   EARLIER VALUES
key   waits for the next job  -       0
pw    given                   2h ago  1
`, "secret", "list")
	w.Prints("\nmine\n", "secret", "get", "pw")
	w.Fails(cli.ExitFailure, "has no value for key", "secret", "get", "key")
	w.Fails(cli.ExitUsage, "Renew pw in workspace default?", "secret", "renew", "new", "pw")
	w.Fails(cli.ExitUsage, "Delete pw in workspace default?", "secret", "delete", "pw")
	w.Prints("\nThe next \"waypoint up\" generates new.\n", "secret", "renew", "new")
}
