// Package leader runs those tasks of the leader that apply commands when they are due. What is due follows from
// the state and the time alone, so a new leader goes on where the last one stopped.
//
// It must not know how commands reach the cluster, nor what they mean.
package leader

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/fsm/state"
)

// Term applies commands as the leader of one Raft term. Every task of the leader gets a Term, and runs
// until that term ends.
type Term interface {
	Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
}

// Plan returns the commands to apply now, or else how long there are none unless what it has read changes.
type Plan func(tx *state.Tx, now time.Time) ([]commandpb.Kind, time.Duration)

// Loop is what a task needs of its node.
type Loop struct {
	Store  *state.Store
	Now    func() time.Time // the cluster's time
	Logger hclog.Logger
}

const refusedPause = 10 * time.Second

// Run follows a plan until ctx ends.
func (l Loop) Run(ctx context.Context, lead Term, plan Plan) error {
	for ctx.Err() == nil {
		watch := state.NewWatchSet()
		due, wait := plan(l.Store.Read().Watch(watch), l.Now())
		if len(due) > 0 {
			if l.apply(ctx, lead, due) {
				continue
			}
			watch, wait = state.NewWatchSet(), refusedPause
		}
		watch.WaitTimeout(ctx, wait)
	}
	return ctx.Err()
}

// apply reports whether any of the commands was applied. One that is refused does not keep back the others.
func (l Loop) apply(ctx context.Context, lead Term, due []commandpb.Kind) (applied bool) {
	for _, kind := range due {
		_, err := lead.Apply(ctx, &commandpb.Command{Kind: kind})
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
