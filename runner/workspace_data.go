package runner

import (
	"context"

	"waypoint/api/jobpb"
	"waypoint/runner/volumes"
)

// forkVolumes gives the job's workspace a copy of each volume of the forked workspace, unless it has one already.
func (s workspaceStage) forkVolumes(ctx context.Context) error {
	sources, err := volumeFork(s.operation, "").Sources(ctx)
	if err != nil {
		return err
	}
	for _, source := range sources {
		name := "volume " + source.Name()
		err := s.stage(name, "", func() (string, error) {
			if source.NeedsEngine() {
				return partStage(s).runOn(ctx, s.runnerFor(source), source.Name(), progressOf(s.operation, name))
			}
			return volumeFork(s.operation, name).BySnapshot(ctx, source)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// runnerFor selects a runner on the machine of a volume. The backup of a missing volume is restored on this machine.
func (s workspaceStage) runnerFor(source volumes.Source) *jobpb.Target {
	record := source.GetVolume()
	if record.Missing() || record.Agent() == s.config.Host {
		return &jobpb.Target{Host: s.config.Host, RunnerId: s.attempt.runner.id}
	}
	return &jobpb.Target{Host: record.Agent()}
}

func volumeFork(o *operation, stage string) volumes.Fork {
	return volumes.Fork{Job: volumeJob(o, stage)}
}
