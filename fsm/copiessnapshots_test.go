package fsm_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/errs"
)

func deletionOf(volume string, ids ...string) *commandpb.CopiesDeleteSnapshots {
	return &commandpb.CopiesDeleteSnapshots{Request: &copiespb.DeleteSnapshotsRequest{
		Project: "shop", Workspace: "default", Name: volume, SnapshotIds: ids,
	}}
}

// evictionLeaves lets the machine b ask for the eviction of all snapshots, and checks which ones stay.
func (m *machine) evictionLeaves(want string) {
	m.Helper()
	ids := func() (all []string) {
		for _, s := range m.copies("data").GetSnapshots() {
			all = append(all, s.GetId())
		}
		return all
	}
	m.holds("data", "b", &copiespb.Holding{Evict: append(ids(), "unknown")})
	if got := strings.Join(ids(), " "); got != want {
		m.Fatalf("the snapshots are %q, want %q", got, want)
	}
}

func TestSnapshotsStayWhileAJobNeedsThem(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.takeSnapshot("v1", copiespb.Snapshot_KIND_DEPLOYMENT, 1)
	m.takeSnapshot("undo", copiespb.Snapshot_KIND_RESTORE, 2)
	m.takeSnapshot("backup", copiespb.Snapshot_KIND_BACKUP, 3)
	m.refused(errs.PermissionDenied, m.asUp(deletionOf("data", "v1")))
	m.refused(errs.Conflict, m.do(deletionOf("data", "v1")))
	m.refused(errs.NotFound, m.do(deletionOf("data", "backup")))
	m.evictionLeaves("v1 undo backup")
	m.endUp()

	fork := forkSpec("default", "trial")
	fork.Fork.At = timestamppb.New(m.now)
	m.running("fork", "new", fork)
	m.refused(errs.Conflict, m.do(deletionOf("data", "v1")))
	m.evictionLeaves("v1 undo")
	m.failJob("fork")

	m.refused(errs.NotFound, m.do(deletionOf("data", "undo", "unknown")))
	m.evictionLeaves("undo")
	m.ok(m.do(deletionOf("data", "undo")))
	m.evictionLeaves("")
	if got := m.copies("data").GetEvictions(); len(got) != 1 || got[0].GetSnapshot().GetId() != "v1" {
		t.Errorf("the evictions are %v", got)
	}
}

func TestSnapshotsStayDuringARestore(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.takeSnapshot("v1", copiespb.Snapshot_KIND_DEPLOYMENT, 1)
	m.endUp()
	request := &copiespb.RestoreRequest{Project: "shop", Workspace: "default", Name: "data", SnapshotId: "v1"}
	m.ok(m.do(&commandpb.CopiesRestore{Request: request, SnapshotId: "present"}))
	m.refused(errs.Conflict, m.do(deletionOf("data", "v1")))
	m.evictionLeaves("v1 present")
}

func TestNoSnapshotIsEvictedBeforeVersion6(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 5}))
	m.withMachines("a", "b", "c").withStores("a", "b", "c").withCopies("data")
	m.takeSnapshot("v1", copiespb.Snapshot_KIND_DEPLOYMENT, 1)
	m.endUp()
	m.evictionLeaves("v1")
}
