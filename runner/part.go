package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/ids"
	"waypoint/runner/volumes"
)

// partStartLimit is how long a part may wait for its runner. It needs no free slot, so only a missing runner delays it.
const partStartLimit = time.Minute

// partStage does, on this machine, a part of a job that forks, backs up, restores or destroys a workspace.
type partStage struct{ *operation }

func (s partStage) run(ctx context.Context) error {
	if s.spec.GetVolume() == "" {
		return leftoverStage(s).runPart(ctx)
	}
	name := "volume " + s.spec.GetVolume()
	err := s.stage(name, "", func() (string, error) {
		switch {
		case s.spec.SavesCheckpoint():
			return volumes.Save(ctx, volumeJob(s.operation, name), saveStage(s).provideTool)
		case s.spec.GetCheckpoint().GetStep() != jobpb.CheckpointWork_STEP_UNSPECIFIED:
			return (&recoveryStage{operation: s.operation}).runPart(ctx, name)
		}
		return volumeFork(s.operation, name).Here(ctx)
	})
	return errors.Unwrap(err) // The waiting job has a stage of the same name.
}

// runOn submits a part of this job, and returns the message of its last stage. The part forks a volume or, without
// one, removes leftovers. Progress gets the messages of the part while it runs.
func (s partStage) runOn(
	ctx context.Context, target *jobpb.Target, volume string, progress func(string),
) (string, error) {
	return s.follow(ctx, s.newPart(target, volume, nil), progress)
}

// newPart returns the spec of a part of this job. Only the parts of backups and restores have work.
func (s partStage) newPart(target *jobpb.Target, volume string, work *jobpb.CheckpointWork) *jobpb.Spec {
	return &jobpb.Spec{
		Operation:  jobpb.Operation_OPERATION_WORKSPACE_PART,
		Project:    s.spec.GetProject(),
		Workspace:  s.spec.GetWorkspace(),
		Target:     target,
		PartOf:     s.fence,
		Volume:     volume,
		Fork:       s.spec.GetFork(),
		Checkpoint: work,
	}
}

// follow submits any part, and waits for it as runOn does.
func (s partStage) follow(ctx context.Context, spec *jobpb.Spec, progress func(string)) (string, error) {
	target := spec.GetTarget()
	id := ids.New()
	if _, err := s.jobs.Submit(ctx, &jobpb.SubmitRequest{Id: id, Spec: spec}); err != nil {
		return "", fmt.Errorf("queue a job for %s: %w", target.GetHost(), err)
	}
	queuedAt := time.Now()
	pause := backoff.New(20*time.Millisecond, 500*time.Millisecond)
	var shown string
	for pause.Wait(ctx) == nil {
		answer, err := s.jobs.Get(ctx, &jobpb.GetRequest{Id: id})
		if err != nil {
			return "", fmt.Errorf("follow job %s on %s: %w", id, target.GetHost(), err)
		}
		job := answer.GetJob()
		var message string
		for _, stage := range job.GetStages() {
			message = stage.GetMessage()
		}
		switch job.GetState() {
		case jobpb.State_STATE_SUCCEEDED:
			return message, nil
		case jobpb.State_STATE_FAILED, jobpb.State_STATE_CANCELED:
			return "", errs.New(errs.Conflict, "job %s on %s: %s", id, target.GetHost(), job.GetError())
		case jobpb.State_STATE_QUEUED:
			if time.Since(queuedAt) > partStartLimit {
				return "", errNoRunner(target.GetHost())
			}
			message = job.GetWaiting()
		}
		if message != shown {
			shown = message
			progress(message)
		}
	}
	return "", errs.New(errs.Canceled, "wait for job %s on %s: %w", id, target.GetHost(), context.Cause(ctx))
}

func errNoRunner(host string) error {
	return errs.New(errs.Conflict, `no runner of release 0.3 or newer is connected on %s: `+
		`bring that machine back or start "waypoint runner agent" there, and try again`, host)
}

// progressOf returns a function that shows what a running stage is doing.
func progressOf(o *operation, stage string) func(message string) {
	return func(message string) { o.updateStage(stage, "", jobpb.StageState_STAGE_STATE_RUNNING, message) }
}
