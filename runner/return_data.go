package runner

import (
	"context"
	"errors"

	"waypoint/api/checkpointpb"
	"waypoint/internal/task"
	"waypoint/runner/databases"
	"waypoint/runner/volumes"
)

// This file returns the data of a workspace to a kept checkpoint.

// awaitDurable waits until the job's checkpoint would survive the loss of any machine.
func awaitDurable(ctx context.Context, o *operation, c *checkpointpb.Checkpoint) error {
	if err := (databaseStage{o}).job().Archives().Secure(ctx, c); err != nil {
		return err
	}
	return o.copies(o.AppRef("")).AwaitCopied(ctx, c)
}

// returnData returns the volumes with copies and the PostgreSQL databases to a checkpoint, and waits until a second
// machine has them. The job must be in charge of an atomic update whose apps are stopped. Any runner can repeat it.
func returnData(ctx context.Context, o *operation, c *checkpointpb.Checkpoint) error {
	copies := o.copies(o.AppRef(""))
	plan, err := volumes.PlanReturn(ctx, copies, c)
	if err != nil {
		return err
	}
	failures := make([]error, len(plan))
	var returning task.WaitGroup
	for i, r := range plan {
		returning.Go(func() {
			failures[i] = o.Stage("return volume", r.Volume.GetName(), func() (string, error) {
				return "volume " + r.Volume.GetName() + " has its earlier files", r.Run(ctx, copies)
			})
		})
	}
	err = returnDatabases(ctx, o, c)
	returning.Wait()
	return errors.Join(append(failures, err)...)
}

func returnDatabases(ctx context.Context, o *operation, c *checkpointpb.Checkpoint) error {
	for _, saved := range c.GetDatabases() {
		if saved.GetLsn() == "" {
			continue
		}
		err := o.Stage("return database", saved.GetName(), func() (string, error) {
			return databaseStage{o}.job().Return(ctx, c, saved, o.attempt.update.id)
		})
		if err != nil {
			return err
		}
		o.attempt.update.postpone(func(ctx context.Context) error {
			return databases.StartReplaced(ctx, databaseStage{o}.job(), saved.GetName())
		})
	}
	return nil
}
