package previews

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// Tasks has what the tasks need of their node.
type Tasks struct {
	Store  *state.Store
	Open   func(envelope, aad []byte) ([]byte, error) // opens sealed credentials
	Now    func() time.Time                           // the cluster's time
	Logger hclog.Logger
}

// Advance takes the steps of previews when they are due, until ctx ends. It needs no Git host.
func (t Tasks) Advance(ctx context.Context, term leader.Term) error {
	return leader.Loop{Store: t.Store, Now: t.Now, Logger: t.Logger}.Run(ctx, term, dueSteps)
}

// dueSteps is a leader.Plan.
func dueSteps(tx *state.Tx, now time.Time) (due []commandpb.Kind, wait time.Duration) {
	wait = idleInterval
	for _, p := range tx.Previews("") {
		at, hasStep := tx.NextPreviewStep(p)
		switch {
		case !hasStep:
		case at.After(now):
			wait = min(wait, at.Sub(now))
		default:
			advance := &commandpb.PreviewAdvance{Project: p.GetProject(), Workspace: p.GetWorkspace(), JobId: ids.New()}
			due = append(due, &commandpb.Command_PreviewAdvance{PreviewAdvance: advance})
		}
	}
	return due, wait
}
