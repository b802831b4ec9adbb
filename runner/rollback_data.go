package runner

import (
	"context"
	"fmt"

	"waypoint/api/checkpointpb"
	"waypoint/runner/data"
)

// rollBackData returns the releases and the data of a workspace to the kept checkpoint that the job names. That is an
// atomic update, so a failure changes nothing, and the update's own checkpoint undoes it.
func rollBackData(ctx context.Context, o *operation) error {
	c, err := data.FindRollback(ctx, o.data())
	if err != nil {
		return err
	}
	var undo *checkpointpb.Checkpoint
	err = data.RollBack(ctx, o.data(), c, func(ctx context.Context, install func(context.Context) error) error {
		return atomically(ctx, o, func(ctx context.Context) error {
			undo = o.attempt.update.checkpoint
			if err := install(ctx); err != nil {
				return err
			}
			o.attempt.update.postpone(func(ctx context.Context) error { return data.StartReplaced(ctx, o.data(), c) })
			return returnReleases(ctx, o, c)
		})
	})
	if err != nil {
		return err
	}
	return o.Stage("keep checkpoint", "", func() (string, error) {
		return fmt.Sprintf(`to undo this, run "waypoint rollback -data -project=%s -workspace=%s -checkpoint=%s"`,
			undo.GetProject(), undo.GetWorkspace(), undo.GetId()), nil
	})
}
