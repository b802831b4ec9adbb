package attach

import (
	"context"
	"time"

	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Reconcile calls repair, and again whenever something changes that repair has
// read through its argument, or when it returns false because it could not finish.
// There is a pause between calls. It runs until ctx ends.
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
