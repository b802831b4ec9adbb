package attach

import (
	"context"
	"time"

	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Reconcile calls repair until ctx ends, with a pause between calls. If repair reports that it is
// done, the next call also waits for a change in something that repair has read from the Tx.
func (n Node) Reconcile(ctx context.Context, pause time.Duration, repair func(*state.Tx) (done bool)) error {
	for {
		watch := state.NewWatchSet()
		if repair(n.Store.Read().Watch(watch)) {
			if err := watch.Wait(ctx); err != nil {
				return err
			}
		}
		if err := task.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}
