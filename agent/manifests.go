package agent

import (
	"context"
	"io"

	"waypoint/agent/leader"
	"waypoint/agent/leader/manifests"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/version"
)

// lookAfterManifests registers the task that saves the cluster's state in its bucket.
func (a *Agent) lookAfterManifests(store *state.Store) {
	c := a.cluster
	a.whileLeader("manifests", manifests.Task{
		Store:  store,
		Client: a.bucket.Client,
		Archive: func(w io.Writer, snapshot *state.Snapshot) error {
			return archive.Write(w, snapshot, c.Consensus.Replica.Raft.CurrentTerm(), version.Build())
		},
		Keyring: c.Secrets.Keyring.Marshal,
		Now:     c.Consensus.Clock.Now,
		Logger:  a.logger.Named("manifests"),
	}.Run)
}

// afterRestore is whileLeader for a task that begins new work or reaches outside of the cluster. The task waits while
// the cluster is being restored from its bucket, and never runs in a trial.
func (a *Agent) afterRestore(name string, run func(context.Context, leader.Term) error) {
	a.whileLeader(name, func(ctx context.Context, term leader.Term) error {
		for {
			watch := state.NewWatchSet()
			if !a.node.Store.Read().Watch(watch).Bucket().Restoring() {
				return run(ctx, term)
			}
			if err := watch.Wait(ctx); err != nil {
				return err
			}
		}
	})
}
