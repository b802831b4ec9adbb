package runner_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

const providedProject = `project = "shop"
variable "pw"    { generate = "password" }
variable "token" { command = ["echo", "from-vault"] }
app "web" {
  build {
    use "test" {}
  }
}
app "api" {
  build {
    use "test" {}
  }
}
`

func TestJobsThatRaceGetTheSameHiddenSecret(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "api"}}})
	must.NoError(t, os.WriteFile(filepath.Join(b.dir, "waypoint.hcl"), []byte(providedProject), 0o600))
	// Neither of the first two jobs records its value before both have found that there is none.
	var updates atomic.Int32
	bothHaveRead := make(chan struct{})
	release := sync.OnceFunc(func() { close(bothHaveRead) })
	defer release()
	built := make(chan string, 3)
	b.start(func(c *runner.Config) {
		c.Slots = 2
		c.Client.(*cluster).before = func(method string) error {
			if strings.HasSuffix(method, "/UpdateSecrets") {
				if updates.Add(1) == 2 {
					release()
				}
				<-bothHaveRead
			}
			return nil
		}
		c.Plugins.Builders["test"] = builder(func(_ context.Context, req *plugin.BuildRequest) error {
			built <- req.App.Secrets["pw"]
			fmt.Fprintln(req.Output, "values:", req.App.Secrets["pw"], req.App.Secrets["token"])
			return nil
		})
	})
	build := func(app, workspace string) string {
		spec := b.spec(jobpb.Operation_OPERATION_BUILD)
		spec.App = app
		spec.Workspace = workspace
		return b.submit(spec)
	}
	for _, id := range []string{build("web", "default"), build("api", "default")} {
		b.ended(id, jobpb.State_STATE_SUCCEEDED)
		if got := b.watch(0, id, nil).text; !strings.Contains(got, "values: *** ***\n") {
			t.Errorf("the output is %s", got)
		}
	}
	b.ended(build("web", "staging"), jobpb.State_STATE_SUCCEEDED)
	first, second, staging := <-built, <-built, <-built
	if len(first) != 32 || second != first || staging == first {
		t.Errorf("the jobs got %q and %q, and the other workspace got %q", first, second, staging)
	}

	request := &projectpb.GetSecretsRequest{Project: "shop", Workspace: "default"}
	api := projectpb.NewProjectServiceClient(b.nodes[0].server.Dial(b.User))
	answer, err := api.GetSecrets(t.Context(), request)
	if err != nil || projectpb.SecretNamed(answer.GetSecrets(), "pw").Current().GetText() != first {
		t.Errorf("a user reads %v, %v", answer, err)
	}
	listed, err := api.ListSecrets(t.Context(), request)
	if err != nil || strings.Contains(fmt.Sprint(listed, b.Store.Read().GeneratedSecretsEver("shop")), first) {
		t.Errorf("the list or the state shows the value: %v", err)
	}
	_, runnerToken := b.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "idle runner")
	_, err = projectpb.NewProjectServiceClient(b.nodes[0].server.Dial(runnerToken)).GetSecrets(t.Context(), request)
	if !errs.Is(errs.FromStatus(err), errs.PermissionDenied) {
		t.Errorf("a runner without a job: %v", err)
	}
}
