package runner

import (
	"context"
	"fmt"

	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/runner/databases"
)

// rollBackData returns the releases and the data of a workspace to the kept checkpoint that the job names. That is an
// atomic update, so a failure changes nothing, and the update's own checkpoint undoes it.
func rollBackData(ctx context.Context, o *operation) error {
	request := &checkpointpb.ListRollbacksRequest{Project: o.Spec.GetProject(), Workspace: o.Spec.GetWorkspace()}
	answer, err := checkpointAPI(o).ListRollbacks(ctx, request)
	if err != nil {
		return fmt.Errorf("list the checkpoints: %w", err)
	}
	id := o.Spec.GetCheckpoint().GetId()
	rollback := answer.Find(id)
	switch {
	case rollback == nil:
		return errs.New(errs.NotFound, `checkpoint %s no longer exists: see "waypoint rollback -data -list"`, id)
	case rollback.GetObstacle() != "":
		return errs.New(errs.Conflict, `%s: see "waypoint rollback -data -list"`, rollback.GetObstacle())
	}
	c := rollback.GetCheckpoint()
	defer dropPrefetched(ctx, o, rollback)
	if err := prefetchDatabases(ctx, o, rollback); err != nil {
		return err
	}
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
	return o.Stage("keep checkpoint", "", func() (string, error) {
		return fmt.Sprintf(`to undo this, run "waypoint rollback -data -project=%s -workspace=%s -checkpoint=%s"`,
			undo.GetProject(), undo.GetWorkspace(), undo.GetId()), nil
	})
}

// prefetchDatabases restores the databases of a rollback before any visitor has to wait.
func prefetchDatabases(ctx context.Context, o *operation, rollback *checkpointpb.Rollback) error {
	if len(rollback.GetDatabases()) == 0 {
		return nil
	}
	job := databaseStage{o}.job()
	if err := job.Archives().CheckReversible(ctx); err != nil {
		return fmt.Errorf(`the rollback could not be undone: %w; or use "waypoint database restore"`, err)
	}
	c := rollback.GetCheckpoint()
	for _, name := range rollback.GetDatabases() {
		err := o.Stage("restore", name, func() (string, error) {
			return "ready to take the database's place", databases.Prefetch(ctx, job, c, c.Database(name), o.Fence.GetJobId())
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func dropPrefetched(ctx context.Context, o *operation, rollback *checkpointpb.Rollback) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	for _, name := range rollback.GetDatabases() {
		if err := databases.DropPrefetched(ctx, databaseStage{o}.job(), name); err != nil {
			o.Printf("Warning: a copy of database %s may be left (see \"waypoint database list\"): %v\n", name, err)
		}
	}
}
