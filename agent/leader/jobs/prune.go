package jobs

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
)

const (
	pruneRows = 500 // the most rows that one command removes from each table
	pruneApps = 20  // the most apps whose operations one command looks at
)

// prune removes old rows periodically.
func (j *Jobs) prune(ctx context.Context, term leader.Term) error {
	ticker := time.NewTicker(j.config.PruneEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		if err := j.pruneAll(ctx, term); err != nil && ctx.Err() == nil {
			j.config.Logger.Warn("cannot prune", "error", err)
		}
	}
}

// pruneAll removes all old rows. Each of its commands is short, so that other commands need not
// wait for long.
func (j *Jobs) pruneAll(ctx context.Context, term leader.Term) error {
	for {
		apps := j.config.Store.Read().AppsWithSurplus(int(j.config.OperationsKeep), pruneApps)
		prune := &commandpb.Prune{
			Max:              pruneRows,
			InstanceAge:      durationpb.New(j.config.InstanceAge),
			JobsKeep:         j.config.JobsKeep,
			ExecSessionsKeep: j.config.SessionsKeep,
			Apps:             apps,
			OperationsKeep:   j.config.OperationsKeep,
		}
		result, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_Prune{Prune: prune}})
		if err != nil {
			return err
		}
		moreApps := len(apps) >= pruneApps && !result.GetUnchanged()
		if !result.GetMore() && !moreApps {
			return nil
		}
	}
}
