package btrfs_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func TestSnapshotsOfOneInstantHaveSyncedWritesInOrder(t *testing.T) {
	for _, count := range []int{2, 5} {
		t.Run(fmt.Sprint(count, " volumes"), func(t *testing.T) { testSnapshotTogether(t, count) })
	}
}

// kernelGathersSnapshots reports whether snapshots can join a transaction that waits for the commit before it. That is
// so from Linux 6.6 on.
func kernelGathersSnapshots(t *testing.T) bool {
	release, err := os.ReadFile("/proc/sys/kernel/osrelease")
	must.NoError(t, err)
	return btrfs.IsAtLeast(string(release), 6, 6)
}

func testSnapshotTogether(t *testing.T, count int) {
	store := open(t, btrfstest.New(t))
	var parts []*btrfs.Part
	var files []*os.File
	for i := range count {
		v := store.Volume(fmt.Sprint("volume-", i))
		must.NoError(t, v.MakeLive(1, ""))
		file, err := os.Create(filepath.Join(v.LivePath(1), "counter"))
		must.NoError(t, err)
		t.Cleanup(func() { file.Close() })
		must.NoError(t, file.Truncate(8))
		files = append(files, file)
		parts = append(parts, &btrfs.Part{Volume: v, Generation: 1, Name: "first"})
	}
	var program sync.WaitGroup
	t.Cleanup(program.Wait)
	program.Go(func() {
		for n := 0; t.Context().Err() == nil; n++ {
			_, err := files[n%count].WriteAt(binary.BigEndian.AppendUint64(nil, uint64(n)), 0)
			if err := errors.Join(err, files[n%count].Sync()); err != nil {
				t.Error(err)
				return
			}
		}
	})
	const rounds = 20
	var instants int
	began := time.Now()
	for round := range rounds {
		isOneInstant := btrfs.SnapshotTogether(parts)
		var counters []uint64
		for i, p := range parts {
			must.NoError(t, p.Err)
			newest := p.Since
			if p.IsTaken {
				newest = p.Name
			}
			data, err := os.ReadFile(filepath.Join(p.Volume.SnapshotPath(newest), "counter"))
			must.NoError(t, err)
			counters = append(counters, binary.BigEndian.Uint64(data))
			parts[i] = &btrfs.Part{Volume: p.Volume, Generation: 1, Since: newest, Name: fmt.Sprint(round)}
		}
		if isOneInstant {
			instants++
		}
		if isOneInstant && slices.Max(counters)-slices.Min(counters) >= uint64(count) {
			t.Errorf("the snapshots of one instant have the counters %v", counters)
		}
	}
	if instants == 0 && kernelGathersSnapshots(t) {
		t.Error("no call has given one instant")
	}
	t.Logf("%d of %d calls gave one instant, in %v each", instants, rounds, time.Since(began)/rounds)
}
