package runner

import (
	"context"
	"errors"

	"waypoint/api/jobpb"
	"waypoint/runner/volumes"
)

// partStage does, on this machine, a part of a job that forks, backs up, restores or destroys a workspace.
type partStage struct{ *operation }

func (s partStage) run(ctx context.Context) error {
	if s.Spec.GetVolume() == "" {
		return leftoverStage(s).runPart(ctx)
	}
	name := "volume " + s.Spec.GetVolume()
	err := s.Stage(name, "", func() (string, error) {
		switch {
		case s.Spec.SavesCheckpoint():
			return volumes.Save(ctx, volumeJob(s.operation, name), saveStage(s).provideTool)
		case s.Spec.GetCheckpoint().GetStep() != jobpb.CheckpointWork_STEP_UNSPECIFIED:
			return (&recoveryStage{operation: s.operation}).runPart(ctx, name)
		}
		return volumeFork(s.operation, name).Here(ctx)
	})
	return errors.Unwrap(err) // The waiting job has a stage of the same name.
}
