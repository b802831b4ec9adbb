package agent

import (
	"context"
	"net/http"

	"waypoint/agent/edge"
	"waypoint/agent/edge/webhook"
	"waypoint/api/commandpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// webhooks returns the handler of the webhooks by which Git hosts report a push to the repository of a project.
func (a *Agent) webhooks(store *state.Store) http.Handler {
	return webhook.New(webhook.Config{
		Path:   edge.WebhookPath,
		Logger: a.logger.Named("webhook"),
		Secret: func(project string) ([]byte, error) {
			sealed := store.Read().Project(project).GetSource().GetSealedWebhook()
			if len(sealed) == 0 {
				return nil, nil
			}
			return a.cluster.Secrets.Keyring.Open(sealed, state.WebhookAAD(project))
		},
		Poll: func(ctx context.Context, project string) error {
			_, err := a.cluster.Consensus.Apply(ctx, &commandpb.Command{
				RequestId: ids.New(),
				TokenId:   commandpb.NodeTokenID(a.cluster.Self.GetId()),
				Kind:      &commandpb.Command_SourceAsk{SourceAsk: &commandpb.SourceAsk{Project: project}},
			})
			return err
		},
	})
}
