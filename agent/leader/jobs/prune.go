package jobs

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
)

const (
	pruneRows = 500 // of each table that one command removes
	pruneApps = 20  // whose operations one command looks at
)

// prune removes old rows periodically.
func (j *Jobs) prune(ctx context.Context, lead leader.Term) error {
	ticker := time.NewTicker(j.config.PruneEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		if err := j.pruneAll(ctx, lead); err != nil && ctx.Err() == nil {
			j.config.Logger.Warn("cannot prune", "error", err)
		}
	}
}

// pruneAll removes all old rows. Each of its commands is short, so that others need not
// wait for long.
func (j *Jobs) pruneAll(ctx context.Context, lead leader.Term) error {
	for {
		apps := j.config.Store.Read().AppsWithSurplus(int(j.config.OperationsKeep), pruneApps)
		result, err := lead.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_Prune{Prune: &commandpb.Prune{
			Max: pruneRows, InstanceAge: durationpb.New(j.config.InstanceAge), JobsKeep: j.config.JobsKeep,
			ExecSessionsKeep: j.config.SessionsKeep, Apps: apps, OperationsKeep: j.config.OperationsKeep,
		}}})
		if err != nil {
			return err
		}
		if !result.GetMore() && (len(apps) < pruneApps || result.GetUnchanged()) {
			return nil
		}
	}
}
