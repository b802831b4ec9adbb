package databases

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/workspacepb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/errs"
)

// This file forks a database up to a checkpoint. PostgreSQL can only recover forward, so its files are copied before the
// checkpoint is taken. The primary keeps its changes meanwhile, and so the fork needs no backups.

// PendingCopy is a copy of a database that has its files, and waits for a checkpoint.
type PendingCopy struct {
	receiver receiver
	sourceID string
	changes  *database.Prepared
}

// ForkForCheckpoint is like Fork without a time. But if the copy can be brought to a checkpoint, it does not start yet
// and is returned. The caller must then call its Close.
func (j *Job) ForkForCheckpoint(ctx context.Context, from *workspacepb.Source) (*PendingCopy, string, error) {
	engine, err := engines.Find(from.GetStatus().GetDatabase().GetSpec().GetEngine())
	if err != nil {
		return nil, "", err
	}
	if engine.Traits().Snapshots {
		message, err := j.Fork(ctx, from, nil)
		return nil, message, err
	}
	c := &PendingCopy{}
	t, err := j.provideCopy(ctx, from, nil, c.fill)
	if err != nil {
		return nil, "", err
	}
	if t.db.GetState() == databasepb.State_STATE_READY {
		message, err := t.finishCopy(ctx)
		return nil, message, err
	}
	return c, "its newest changes follow once the apps have paused", nil
}

// fill lets the source keep its changes from now on, and copies its files.
func (c *PendingCopy) fill(ctx context.Context, t, source *target) (err error) {
	c.receiver = receiver{target: t}
	c.sourceID = source.db.GetId()
	c.changes, err = database.Prepare(ctx, func(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
		return source.execIn(ctx, source.primary(), database.Command(database.ActionChanges), stdin, stdout, t.Output)
	})
	if err != nil {
		return fmt.Errorf("keep the changes in workspace %s: %w", source.db.GetApp().GetWorkspace(), err)
	}
	if err := c.receiver.fill(ctx, source); err != nil {
		c.changes.Close()
		return err
	}
	return nil
}

// Finish brings the copy to its position in a checkpoint, and starts it. It returns a message for users.
func (c *PendingCopy) Finish(ctx context.Context, at *checkpointpb.Database) (string, error) {
	if at.GetRecord().GetId() != c.sourceID || at.GetTimeline() != c.changes.Timeline {
		return "", errs.New(errs.Conflict, "its source has changed its primary during the copy: repeat the command")
	}
	r := c.receiver
	replay := database.Command(database.ActionReplay, at.GetLsn())
	read := func(_ context.Context, to io.Writer) error {
		_, err := io.Copy(to, c.changes.Trigger())
		return err
	}
	if err := r.transfer(ctx, read, replay); err != nil {
		return "", err
	}
	if err := r.serve(ctx); err != nil {
		return "", err
	}
	return r.target.finishCopy(ctx)
}

// Close lets the source drop the changes that it has kept, and removes the copy unless that has started.
func (c *PendingCopy) Close(ctx context.Context) {
	c.changes.Close()
	if c.receiver.target.db.GetState() != databasepb.State_STATE_READY {
		c.receiver.target.discard(ctx)
	}
}
