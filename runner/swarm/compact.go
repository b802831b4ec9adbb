package swarm

import (
	"context"
	"errors"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/internal/task"
	"waypoint/runner/engine"
)

// These are Docker's defaults for the log of a swarm.
const (
	dockerSnapshotInterval = 10000
	dockerKeptEntries      = 500
)

const (
	// snapshotTime is how long the managers get for their snapshots. Nothing in Docker's API says when they have them.
	snapshotTime = 2 * time.Second
	// restoreTimeout limits the return to the usual settings, also if the job is canceled.
	restoreTimeout = 20 * time.Second
)

// compactLog makes the managers replace their logs by snapshots. A second manager would otherwise replay the whole log,
// and the swarm takes no change meanwhile, because its quorum already needs that manager.
func compactLog(ctx context.Context, e *engine.Engine) error {
	var usual swarm.RaftConfig
	err := changeRaft(ctx, e, func(config *swarm.RaftConfig) {
		usual = *config
		if usual.SnapshotInterval == 1 { // An earlier call has lost its runner.
			usual.SnapshotInterval = dockerSnapshotInterval
			usual.LogEntriesForSlowFollowers = dockerKeptEntries
		}
		config.SnapshotInterval = 1
		config.LogEntriesForSlowFollowers = 1 // Docker takes 0 for no change.
	})
	if err != nil {
		return err
	}

	// A manager looks at the settings when it gets an entry, so the snapshot takes another one.
	err = changeRaft(ctx, e, func(*swarm.RaftConfig) {})
	if err == nil {
		err = task.Sleep(ctx, snapshotTime)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout)
	defer cancel()
	return errors.Join(err, changeRaft(ctx, e, func(config *swarm.RaftConfig) { *config = usual }))
}

func changeRaft(ctx context.Context, e *engine.Engine, change func(*swarm.RaftConfig)) error {
	return e.Managers.ChangeSwarm(ctx, func(spec *swarm.Spec) { change(&spec.Raft) })
}
