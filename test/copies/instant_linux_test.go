package copies

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

const siblingID = "02SIBLING"

func startSiblings(t *testing.T) *cluster {
	c := start(t)
	c.add(siblingID, "")
	return c
}

func (m *machine) pathIn(id, name string) string { return filepath.Join(m.config.Links, id, name) }

func (c *cluster) confirmOnA(id string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), wait.Scaled(patience))
	defer cancel()
	_, err := c.machine("a").client(c.edge).Confirm(ctx, &linkpb.Ref{Id: id, Generation: 1, BootId: bootID})
	must.NoError(c.t, err)
}

// loseA lets the copies take over, and returns the path of a file in each of the two volumes.
func (c *cluster) loseA(name string) (paths []string) {
	c.machine("a").off()
	c.machine("a").setLost(true)
	for _, id := range []string{volumeID, siblingID} {
		wait.For(c.t, patience, "the takeover of "+id, func() bool {
			v := c.stateOf(id)
			return v.GetWriter() != "a" && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
		})
		paths = append(paths, c.machine(c.stateOf(id).GetWriter()).pathIn(id, name))
	}
	return paths
}

// countInTurn writes and syncs each number in the first volume and then in the second, with a pause after each number,
// until the test ends. It returns the last number that is in both.
func (c *cluster) countInTurn(pause time.Duration) *atomic.Uint64 {
	var files []*os.File
	for _, id := range []string{volumeID, siblingID} {
		file, err := os.Create(c.machine("a").pathIn(id, "counter"))
		must.NoError(c.t, err)
		c.t.Cleanup(func() { file.Close() })
		must.NoError(c.t, file.Truncate(8))
		files = append(files, file)
	}
	var synced atomic.Uint64
	var program sync.WaitGroup
	c.t.Cleanup(program.Wait)
	program.Go(func() {
		for n := uint64(1); c.t.Context().Err() == nil; n++ {
			for _, file := range files {
				_, err := file.WriteAt(binary.BigEndian.AppendUint64(nil, n), 0)
				if err := errors.Join(err, file.Sync()); err != nil {
					c.t.Error(err)
					return
				}
			}
			synced.Store(n)
			_ = task.Sleep(c.t.Context(), pause) // The loop asks the context too.
		}
	})
	return &synced
}

// The writer may give up on one instant, with a warning, while an app writes without a pause. So the app gets slower
// until a takeover comes without that warning.
func TestTheVolumesOfAWorkspaceReturnFromOneInstant(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{0, time.Millisecond, 30 * time.Millisecond, time.Second, patience} {
		var hasWarned bool
		t.Run(fmt.Sprint("pauses of ", pause), func(t *testing.T) { hasWarned = testTakeoverOfCounters(t, pause) })
		if !hasWarned {
			return
		}
	}
	t.Error("the writer finds no instant, not even while the app pauses")
}

func testTakeoverOfCounters(t *testing.T, pause time.Duration) (hasWarned bool) {
	c := newCluster(t)
	var hasGivenUp atomic.Bool
	c.machine("a").config.Logger = hclog.New(&hclog.LoggerOptions{
		Output: t.Output(),
		Exclude: func(_ hclog.Level, message string, _ ...any) bool {
			hasGivenUp.CompareAndSwap(false, strings.Contains(message, "not of one instant"))
			return false
		},
	})
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	c.add(siblingID, "")
	synced := c.countInTurn(pause)
	wait.For(t, patience, "the first number", func() bool { return synced.Load() > 0 })
	var confirmed uint64
	for range 5 {
		confirmed = synced.Load()
		c.confirmOnA(volumeID)
		c.confirmOnA(siblingID)
	}
	var counters []uint64
	for _, path := range c.loseA("counter") {
		data, err := os.ReadFile(path)
		must.NoError(t, err)
		counters = append(counters, binary.BigEndian.Uint64(data))
	}
	first, second := counters[0], counters[1]
	if min(first, second) < confirmed {
		t.Errorf("the volumes have the counters %d and %d, although %d was confirmed", first, second, confirmed)
	}
	if isInOrder := first == second || first == second+1; !isInOrder && !hasGivenUp.Load() {
		t.Errorf("the volumes have the counters %d and %d, and the writer has not warned", first, second)
	}
	return hasGivenUp.Load()
}

func TestASmallRoundDoesNotOvertakeALargeOneOfItsInstant(t *testing.T) {
	t.Parallel()
	c := startSiblings(t)
	a, b, other := c.machine("a"), c.machine("b"), c.machine("c")
	b.timePerByte.Store(500)
	other.timePerByte.Store(500)
	upload := make([]byte, 24<<20)
	rand.Read(upload)
	must.NoError(t, os.WriteFile(a.pathIn(volumeID, "photo"), upload, 0o600))
	must.NoError(t, os.WriteFile(a.pathIn(siblingID, "photo"), []byte("the row of the photo"), 0o600))
	wait.For(t, patience, "a part of the upload", func() bool { return max(b.received.Load(), other.received.Load()) > 8<<20 })
	paths := c.loseA("photo")
	photo, _ := os.ReadFile(paths[0])
	if _, err := os.Stat(paths[1]); err == nil && len(photo) != len(upload) {
		t.Errorf("one volume has the row, and the other has only %d bytes of the photo", len(photo))
	}
}

func TestAVolumeInTroubleDoesNotStopItsSiblings(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"no snapshot": "btrfs subvolume create nested",
		"no stream":   `n=$(printf %0200d 0); mkdir $n; for i in $(seq 25); do mkdir up; mv $n up; mv up $n; done`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSiblings(t)
			a := c.machine("a")
			a.script(script)
			for _, name := range []string{"one", "two", "three"} {
				must.NoError(t, os.WriteFile(a.pathIn(siblingID, name), nil, 0o600))
				c.confirmOnA(siblingID)
			}
			wantFiles(t, c.loseA("")[1], "one", "two", "three")
		})
	}
}

func TestSiblingsGoOnWhileTheirOnlyCopyHangs(t *testing.T) {
	t.Parallel()
	c := startSiblings(t)
	var names []string
	post := func(name string) {
		names = append(names, name)
		must.NoError(t, os.WriteFile(c.machine("a").path(name), nil, 0o600))
		c.confirmOnA(siblingID) // The sender of the volume that has not changed carries the other's round.
		c.confirmOnA(volumeID)
		c.confirmOnA(siblingID)
	}
	c.machine("c").off()
	post("one-copy")
	thaw := btrfstest.Freeze(t, c.machine("b").config.Store)
	post("alone")
	thaw()
	c.machine("c").on()
	wait.For(t, patience, "all confirmers", func() bool {
		return len(c.state().GetConfirmers()) == 2 && len(c.stateOf(siblingID).GetConfirmers()) == 2
	})
	post("two-copies")
	wantFiles(t, c.loseA("")[0], names...)
}
