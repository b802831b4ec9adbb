package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/machine/pause"
)

// This file has a machine's part of a checkpoint. A server leads all machines through the steps.

const (
	// lockLimit is how long the checkpoint of a server that has gone silent can hold up the next one.
	lockLimit = time.Minute
	// recordLimit is how long the rounds of a checkpoint are kept for the cluster to name them.
	recordLimit = 30 * time.Second
)

// checkpoint is the state of one call of Checkpoint.
type checkpoint struct {
	server
	first    *linkpb.CheckpointRequest
	writers  []*writer
	pause    *pause.Pause // nil before that step
	unlock   func()       // may be called more than once
	releases []func()     // of the rounds
}

// Checkpoint implements linkpb.LinkServiceServer.
func (s server) Checkpoint(stream linkpb.LinkService_CheckpointServer) error {
	if !s.service.cluster.get().isServer(callerOf(stream.Context())) {
		return errs.New(errs.PermissionDenied, "only servers may take a checkpoint")
	}
	c := &checkpoint{server: s, unlock: func() {}}
	err := c.follow(stream)
	if c.pause != nil {
		c.pause.Close()
	}
	c.unlock()
	// A server that has gone away may have recorded the checkpoint first.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(stream.Context()), recordLimit)
	defer cancel()
	isComplete := len(c.releases) == len(c.writers)
	for i, release := range c.releases {
		if isComplete {
			err = errors.Join(err, awaitSnapshot(ctx, c.writers[i], c.first.GetSnapshotId()))
		}
		release()
	}
	return errs.ToStatus(err)
}

// follow takes the steps that the server asks for, until that has no more.
func (c *checkpoint) follow(stream linkpb.LinkService_CheckpointServer) error {
	for next := linkpb.CheckpointRequest_STEP_LOCK; ; next++ {
		request, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case request.GetStep() != next:
			return errs.New(errs.Invalid, "the next step of the checkpoint is %s, not %s", next, request.GetStep())
		}
		answer, err := c.step(stream.Context(), request)
		if err == nil {
			err = stream.Send(answer)
		}
		if err != nil {
			return err
		}
	}
}

func (c *checkpoint) step(ctx context.Context, request *linkpb.CheckpointRequest) (*linkpb.CheckpointResponse, error) {
	answer := &linkpb.CheckpointResponse{}
	var err error
	switch request.GetStep() {
	case linkpb.CheckpointRequest_STEP_LOCK:
		c.first = request
		err = c.lock(ctx)
	case linkpb.CheckpointRequest_STEP_SYNC:
		err = c.sync(ctx)
	case linkpb.CheckpointRequest_STEP_PAUSE:
		c.pause = c.service.cfg.Pauser.Begin(ctx, c.first.GetProject(), c.first.GetWorkspace())
	case linkpb.CheckpointRequest_STEP_SNAPSHOT:
		answer.Rounds, err = c.snapshot()
	case linkpb.CheckpointRequest_STEP_RESUME:
		c.pause.Resume()
	case linkpb.CheckpointRequest_STEP_VERIFY:
		answer.Void = describe(c.pause.Verify(ctx))
		c.unlock()
	default:
		err = errs.New(errs.Invalid, "a checkpoint has no step %s", request.GetStep())
	}
	return answer, err
}

// lock waits for any other checkpoint of the workspace, which would resume the apps in the middle of this one.
func (c *checkpoint) lock(ctx context.Context) error {
	workspace := [2]string{c.first.GetProject(), c.first.GetWorkspace()}
	unlocked := make(chan struct{})
	for {
		other, isLocked := c.service.checkpoints.LoadOrStore(workspace, unlocked)
		if !isLocked {
			break
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c.unlock = sync.OnceFunc(func() {
		c.service.checkpoints.Delete(workspace)
		close(unlocked)
	})
	time.AfterFunc(lockLimit, c.unlock)
	return nil
}

// sync takes a round of each volume, so that the next one has little to write.
func (c *checkpoint) sync(ctx context.Context) error {
	for _, ref := range c.first.GetVolumes() {
		w, err := c.writer(ctx, ref)
		if err != nil {
			return err
		}
		_, release, err := roundOfNow(w)
		if err != nil {
			return fmt.Errorf("sync volume %s: %w", w.volume().GetName(), err)
		}
		release()
		c.writers = append(c.writers, w)
	}
	return nil
}

func (c *checkpoint) snapshot() (map[string]*copiespb.Round, error) {
	taken := map[string]*copiespb.Round{}
	for _, w := range c.writers {
		r, release, err := roundOfNow(w)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", w.volume().GetName(), err)
		}
		c.releases = append(c.releases, release)
		taken[w.id] = r.proto()
	}
	return taken, nil
}

// awaitSnapshot waits until a writer has heard of a snapshot, and has made its path.
func awaitSnapshot(ctx context.Context, w *writer, id string) error {
	const lookInterval = 50 * time.Millisecond
	for !w.hasEnded() {
		if w.service.paths.has(w.id, id) {
			return nil
		}
		if err := task.Sleep(ctx, lookInterval); err != nil {
			return fmt.Errorf("wait for the record of a snapshot of volume %s: %w", w.volume().GetName(), err)
		}
	}
	return errWriterEnded
}
