// Package leader has what the tasks of the leader share: the Term in which they apply commands, and a Loop for
// tasks that apply commands when these are due. What is due follows from the state and the time alone, so a new
// leader goes on where the previous leader stopped. The tasks themselves are in the packages below this one.
//
// It must not know how commands reach the cluster, nor what they mean.
package leader

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Term applies commands as the leader of one Raft term. Every task of the leader gets a Term, and runs
// until that term ends.
type Term interface {
	Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
}

// Plan returns the commands that are due now. If there are none, it returns how long no command will be due,
// unless the rows that it has read from tx change.
type Plan func(tx *state.Tx, now time.Time) ([]commandpb.Kind, time.Duration)

// Loop applies the commands of a Plan. Its fields are what it needs of its node.
type Loop struct {
	Store  *state.Store
	Now    func() time.Time // the cluster's time
	Logger hclog.Logger
}

// refusedPause is the pause after a round in which every command has failed.
const refusedPause = 10 * time.Second

// Run follows a plan until ctx ends.
func (l Loop) Run(ctx context.Context, term Term, plan Plan) error {
	for ctx.Err() == nil {
		watch := state.NewWatchSet()
		due, wait := plan(l.Store.Read().Watch(watch), l.Now())
		if len(due) > 0 {
			if l.apply(ctx, term, due) {
				continue
			}
			// Every command has failed. Changes of the state must not cause an earlier retry.
			_ = task.Sleep(ctx, refusedPause)
			continue
		}
		watch.WaitTimeout(ctx, wait)
	}
	return ctx.Err()
}

// apply reports whether any of the commands was applied. A refused command does not keep back the others.
func (l Loop) apply(ctx context.Context, term Term, due []commandpb.Kind) (applied bool) {
	for _, kind := range due {
		_, err := term.Apply(ctx, &commandpb.Command{Kind: kind})
		switch {
		case err == nil:
			applied = true
		case ctx.Err() != nil:
			return applied
		default:
			l.Logger.Warn("cannot record what is due, retrying", "error", err)
		}
	}
	return applied
}
