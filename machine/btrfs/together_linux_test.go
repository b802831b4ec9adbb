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

// counters are volumes with a file each, to which a program writes rising numbers in turn.
type counters struct {
	t     *testing.T
	parts []*btrfs.Part
	files []*os.File
	next  int // number
	calls int // of SnapshotTogether
}

func newCounters(t *testing.T, count int) *counters {
	store := open(t, btrfstest.New(t))
	c := &counters{t: t}
	for i := range count {
		v := store.Volume(fmt.Sprint("volume-", i))
		must.NoError(t, v.MakeLive(1, ""))
		file, err := os.Create(filepath.Join(v.LivePath(1), "counter"))
		must.NoError(t, err)
		t.Cleanup(func() { file.Close() })
		must.NoError(t, file.Truncate(8))
		c.files = append(c.files, file)
		c.parts = append(c.parts, &btrfs.Part{Volume: v, Generation: 1, Name: "first"})
	}
	return c
}

func (c *counters) write() error {
	file := c.files[c.next%len(c.files)]
	_, err := file.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(c.next)), 0)
	c.next++
	return errors.Join(err, file.Sync())
}

// snapshot calls SnapshotTogether, and fails the test if that wrongly reports one instant. It returns the highest number.
func (c *counters) snapshot() (highest uint64, isOneInstant bool) {
	isOneInstant = btrfs.SnapshotTogether(c.parts)
	c.calls++
	var numbers []uint64
	for i, p := range c.parts {
		must.NoError(c.t, p.Err)
		newest := p.Since
		if p.IsTaken {
			newest = p.Name
		}
		data, err := os.ReadFile(filepath.Join(p.Volume.SnapshotPath(newest), "counter"))
		must.NoError(c.t, err)
		numbers = append(numbers, binary.BigEndian.Uint64(data))
		c.parts[i] = &btrfs.Part{Volume: p.Volume, Generation: 1, Since: newest, Name: fmt.Sprint(c.calls)}
	}
	if isOneInstant && slices.Max(numbers)-slices.Min(numbers) >= uint64(len(numbers)) {
		c.t.Errorf("the snapshots of one instant have the numbers %v", numbers)
	}
	return slices.Max(numbers), isOneInstant
}

func testSnapshotTogether(t *testing.T, count int) {
	c := newCounters(t, count)
	// While the program pauses, each call must give one instant, however many volumes have changed.
	for changed := 1; changed <= count; changed++ {
		for range changed {
			must.NoError(t, c.write())
		}
		if highest, isOneInstant := c.snapshot(); !isOneInstant || highest != uint64(c.next-1) {
			t.Errorf("in a pause after the number %d, the snapshots have %d; one instant: %t", c.next-1, highest, isOneInstant)
		}
	}

	var program sync.WaitGroup
	t.Cleanup(program.Wait)
	program.Go(func() {
		for t.Context().Err() == nil {
			if err := c.write(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	// Without a pause, a call may give up. Busy cores make that likelier, but most calls must still succeed.
	const wanted, allowedFailures = 20, 19
	var instants, failures int
	for instants < wanted && failures <= allowedFailures {
		if _, isOneInstant := c.snapshot(); isOneInstant {
			instants++
		} else {
			failures++
		}
	}
	t.Logf("%d calls gave one instant, and %d gave up", instants, failures)
	if instants < wanted && kernelGathersSnapshots(t) {
		t.Error("too many calls have given up")
	}
}
