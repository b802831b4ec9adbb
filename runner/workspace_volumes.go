package runner

import (
	"context"

	"waypoint/api/jobpb"
	"waypoint/runner/volumes"
)

// forkVolumes gives the job's workspace a copy of each volume of the forked workspace, unless it has one already.
func (o *operation) forkVolumes(ctx context.Context) error {
	sources, err := o.volumeJob("").Sources(ctx)
	if err != nil {
		return err
	}
	for _, source := range sources {
		name := "volume " + source.Name()
		err := o.stage(name, "", func() (string, error) {
			if source.NeedsEngine() {
				return o.runPartOn(ctx, o.runnerFor(source), source.Name(), o.progressOf(name))
			}
			return o.volumeJob(name).ForkCopies(ctx, source)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// runnerFor selects a runner on the machine of a volume. The backup of a missing volume is restored on this machine.
func (o *operation) runnerFor(source volumes.Source) *jobpb.Target {
	record := source.GetVolume()
	if record.Missing() || record.Agent() == o.config.Host {
		return &jobpb.Target{Host: o.config.Host, RunnerId: o.attempt.runner.id}
	}
	return &jobpb.Target{Host: record.Agent()}
}
