package copies

import (
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/diskspace"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/test/must"
)

// writeNoise writes a file of some MiB on the writer a, and waits until both copies have it.
func (c *cluster) writeNoise(name string, mebibytes int) {
	data := make([]byte, mebibytes<<20)
	rand.Read(data)
	must.NoError(c.t, os.WriteFile(c.machine("a").path(name), data, 0o600))
	mark := name + ".done"
	c.post(mark)
	c.await("the copies of "+name, func(*copiespb.Volume) bool {
		return c.machine("b").has(mark, mark) && c.machine("c").has(mark, mark)
	})
}

// keepInSnapshot takes a snapshot that alone has a file of some MiB, whose name is the snapshot's ID.
func (c *cluster) keepInSnapshot(s *copiespb.Snapshot, mebibytes int) {
	id := s.GetId()
	c.writeNoise(id, mebibytes)
	s.App = id
	s.CreatedAt = timestamppb.Now()
	c.do(func(handover.World) { c.volume.Snapshots = append(c.volume.Snapshots, s) })
	c.await("the snapshot "+id, func(v *copiespb.Volume) bool { return handover.FindSnapshot(v, id).GetRound() != nil })
	must.NoError(c.t, os.Remove(c.machine("a").path(id)))
}

// awaitGone waits until no round on any machine has a file.
func (c *cluster) awaitGone(name string) {
	c.t.Helper()
	hasFile := func(round string) bool {
		_, err := os.Stat(round + "/" + name)
		return err == nil
	}
	wait.For(c.t, 2*patience, "the end of the rounds with "+name, func() bool {
		return !slices.ContainsFunc(c.machines, func(m *machine) bool { return slices.ContainsFunc(m.rounds(), hasFile) })
	})
}

func TestAnIdleVolumeFreesDeletedFilesAndSnapshots(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "OLD", Kind: copiespb.Snapshot_KIND_DEPLOYMENT}, 2)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "NEW", Kind: copiespb.Snapshot_KIND_DEPLOYMENT}, 1)
	c.writeNoise("report", 1)
	must.NoError(t, os.Remove(c.machine("a").path("report")))
	c.awaitGone("report")
	c.await("the size", func(v *copiespb.Volume) bool { return v.SnapshotSize("OLD").GetExclusiveBytes() == 2<<20 })

	var err error
	c.do(func(handover.World) {
		err = handover.DeleteSnapshots(c.volume, []string{"OLD"}, (*copiespb.Snapshot).GetJobId)
	})
	must.NoError(t, err)
	c.awaitGone("OLD")
	for _, m := range c.machines {
		if len(m.rounds()) != 2 {
			t.Errorf("%s has the rounds %q, want the newest one and a snapshot", m.name, m.rounds())
		}
	}
}

func TestAStoreThatFillsUpEvictsTheOldestSnapshotThatMayGo(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, m := range c.machines {
		m.config.Store.Limit = 768 << 20
	}
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	const automatic = copiespb.Snapshot_KIND_DEPLOYMENT
	c.keepInSnapshot(&copiespb.Snapshot{Id: "RESTORE", Kind: copiespb.Snapshot_KIND_RESTORE}, 2)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "EMPTY", Kind: automatic}, 0)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "USED", Kind: automatic, JobId: "job"}, 2)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "OLD", Kind: automatic}, 40)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "NEW", Kind: automatic}, 2)

	// Something else fills the store of a copy, until 10 MiB must be freed.
	dir := c.machine("b").config.Store.Dir
	disk, err := diskspace.Measure(dir)
	must.NoError(t, err)
	wantedFree := btrfs.Usage{Used: disk.Size, Limit: disk.Size}.Excess()
	c.machine("a").script(fmt.Sprintf("fallocate -l %d '%s/ballast'", disk.Free-wantedFree+10<<20, dir))
	c.awaitGone("OLD")

	v := c.state()
	evictions := v.GetEvictions()
	if len(v.GetSnapshots()) != 4 || len(evictions) != 1 || evictions[0].GetMachine() != "b" {
		t.Errorf("the volume has the snapshots %v, after the evictions %v", v.GetSnapshots(), evictions)
	}
}
