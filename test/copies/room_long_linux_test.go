//go:build faults

package copies

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/diskspace"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/test/must"
)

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
	const automatic = copiespb.Snapshot_KIND_SCHEDULE
	c.keepInSnapshot(&copiespb.Snapshot{Id: "V1", Kind: copiespb.Snapshot_KIND_DEPLOYMENT}, 2)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "V2", Kind: copiespb.Snapshot_KIND_DEPLOYMENT}, 2)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "RESTORE", Kind: copiespb.Snapshot_KIND_RESTORE}, 2)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "EMPTY", Kind: automatic, OfCheckpoint: true}, 0)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "USED", Kind: automatic, OfCheckpoint: true, JobId: "job"}, 2)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "OLD", Kind: automatic, OfCheckpoint: true}, 40)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "NEW", Kind: automatic, OfCheckpoint: true}, 2)

	// Something else fills the store of a copy, until 10 MiB must be freed.
	dir := c.machine("b").config.Store.Dir
	disk, err := diskspace.Measure(dir)
	must.NoError(t, err)
	wantedFree := btrfs.Usage{Used: disk.Size, Limit: disk.Size}.Excess()
	c.machine("a").script(fmt.Sprintf("fallocate -l %d '%s/ballast'", disk.Free-wantedFree+10<<20, dir))
	c.awaitGone("OLD")

	v := c.state()
	evictions := v.GetEvictions()
	if len(v.GetSnapshots()) != 6 || len(evictions) != 1 || evictions[0].GetMachine() != "b" {
		t.Errorf("the volume has the snapshots %v, after the evictions %v", v.GetSnapshots(), evictions)
	}
}

func TestACachedSnapshotGoesBeforeTheStoreIsFillingUp(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, m := range c.machines {
		m.config.Store.Limit = 768 << 20
	}
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	c.keepInSnapshot(&copiespb.Snapshot{Id: "HOURLY", Kind: copiespb.Snapshot_KIND_SCHEDULE, OfCheckpoint: true}, 20)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "CACHED", Kind: copiespb.Snapshot_KIND_CACHE, OfCheckpoint: true}, 20)
	c.keepInSnapshot(&copiespb.Snapshot{Id: "NEWEST", Kind: copiespb.Snapshot_KIND_DEPLOYMENT}, 1)

	dir := c.machine("b").config.Store.Dir
	disk, err := diskspace.Measure(dir)
	must.NoError(t, err)
	wantedFree := btrfs.Usage{Used: disk.Size, Limit: disk.Size}.CacheExcess()
	c.machine("a").script(fmt.Sprintf("fallocate -l %d '%s/ballast'", disk.Free-wantedFree+10<<20, dir))
	c.awaitGone("CACHED")
	if v := c.state(); len(v.GetSnapshots()) != 2 || len(v.GetEvictions()) > 0 {
		t.Errorf("the volume has the snapshots %v, after the evictions %v", v.GetSnapshots(), v.GetEvictions())
	}
}

func TestACopyWithLessRoomFallsBehindAndCatchesUp(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	a := c.machine("a")
	a.config.Store.Limit = 768 << 20
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	facts := c.machine("b").service.Facts()
	appendNoise(t, a.path("export"), int(facts.GetLimitBytes()-facts.GetUsedBytes()))
	// On busy cores, it takes over a minute to fill the copy's store.
	wait.For(t, 3*patience, "the copy to refuse", func() bool {
		return strings.Contains(c.state().Holder("b").GetHolding().GetProblem(), "reserve")
	})
	must.NoError(t, os.Remove(a.path("export")))
	must.NoError(t, a.post("after", 1, patience))
	c.await("the copy to catch up", func(*copiespb.Volume) bool { return c.machine("b").has("after", "after") })
}
