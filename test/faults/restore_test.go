//go:build linux && faults

package faults

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"waypoint/test/faults/load"
	"waypoint/test/harness"
	"waypoint/test/trials"
)

// TestRestoreFromASnapshotUnderLoad destroys all nodes and restores the cluster from a snapshot
// that was taken under load. What was acknowledged before must be there, and the applications
// must run on and connect to the new nodes.
func TestRestoreFromASnapshotUnderLoad(t *testing.T) {
	run := scenario{seed: trials.Seed(t), nodes: 3, limit: 10 * time.Minute,
		repeat: "go test -tags=faults -run=" + t.Name() + " ./test/faults"}
	var set *load.Set
	var apps *load.Apps
	run.workloads = func(w *testbed) []load.Workload {
		set, apps = load.NewSet(w.cluster), load.NewApps(w.cluster)
		return []load.Workload{set, apps}
	}
	run.disturb = func(ctx context.Context, w *testbed) error {
		harness.Pause(ctx, 3*time.Second)
		restored := set.MayLose()
		if err := w.restore(ctx); err != nil {
			return err
		}
		restored()
		for _, n := range w.members()[1:] {
			if err := w.replace(ctx, n); err != nil {
				return err
			}
		}
		if _, err := w.recover(ctx); err != nil {
			return err
		}
		harness.Pause(ctx, 3*time.Second)
		return harness.Attached(ctx, w.cluster, apps.Count, time.Minute)
	}
	run.run(t)
}

// restore takes a snapshot, destroys all nodes some seconds later, and starts a new one with
// the snapshot.
func (w *testbed) restore(ctx context.Context) error {
	first := w.members()[0]
	archive, keyring := filepath.Join(w.dir, "waypoint.snapshot"), filepath.Join(w.dir, "root.keyring")
	keys, err := os.ReadFile(filepath.Join(first.Data, "root.keyring"))
	if err != nil {
		return err
	}
	if err := os.WriteFile(keyring, keys, 0o600); err != nil {
		return err
	}
	out, err := w.cluster.Run(ctx, "operator", "snapshot", "save", archive)
	if err != nil {
		return err
	}
	w.timeline.note("%s", out)
	harness.Pause(ctx, 3*time.Second)
	w.timeline.note("destroy all nodes")
	for _, n := range w.members() {
		n.Kill()
		if err := clearFolder(n.Data); err != nil {
			return err
		}
	}
	w.timeline.note("restore the cluster on a new %s", first.Name)
	return first.Restore(ctx, archive, keyring)
}
