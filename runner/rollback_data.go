package runner

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/checkpointpb"
	"waypoint/errs"
)

// rollBackData returns the releases and the data of a workspace to the kept checkpoint that the job names. That is an
// atomic update, so a failure changes nothing, and the update's own checkpoint undoes it.
func rollBackData(ctx context.Context, o *operation) error {
	request := &checkpointpb.ListRollbacksRequest{Project: o.spec.GetProject(), Workspace: o.spec.GetWorkspace()}
	answer, err := checkpointAPI(o).ListRollbacks(ctx, request)
	if err != nil {
		return fmt.Errorf("list the checkpoints: %w", err)
	}
	id := o.spec.GetCheckpoint().GetId()
	rollback := answer.Find(id)
	switch {
	case rollback == nil:
		return errs.New(errs.NotFound, `checkpoint %s no longer exists: see "waypoint rollback -data -list"`, id)
	case rollback.GetObstacle() != "":
		return errs.New(errs.Conflict, `%s: see "waypoint rollback -data -list"`, rollback.GetObstacle())
	}
	c := rollback.GetCheckpoint()
	// No app uses a database that was replaced, and its user may have destroyed it since.
	c.Databases = slices.DeleteFunc(c.Databases, func(db *checkpointpb.Database) bool { return db.GetRecord().IsFormer() })
	var undo *checkpointpb.Checkpoint
	err = atomically(ctx, o, func(ctx context.Context) error {
		undo = o.attempt.update.checkpoint
		if err := returnData(ctx, o, c); err != nil {
			return err
		}
		return returnReleases(ctx, o, c)
	})
	if err != nil {
		return err
	}
	return o.stage("keep checkpoint", "", func() (string, error) {
		return fmt.Sprintf(`to undo this, run "waypoint rollback -data -project=%s -workspace=%s -checkpoint=%s"`,
			undo.GetProject(), undo.GetWorkspace(), undo.GetId()), nil
	})
}
