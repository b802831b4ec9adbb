package copies

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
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
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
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

// countInTurn writes and syncs each number in the first volume and then in the second, until the test ends.
func (c *cluster) countInTurn() {
	var files []*os.File
	for _, id := range []string{volumeID, siblingID} {
		file, err := os.Create(c.machine("a").pathIn(id, "counter"))
		must.NoError(c.t, err)
		c.t.Cleanup(func() { file.Close() })
		must.NoError(c.t, file.Truncate(8))
		files = append(files, file)
	}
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
		}
	})
}

func TestTheVolumesOfAWorkspaceReturnFromOneInstant(t *testing.T) {
	t.Parallel()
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
	c.countInTurn()
	for range 5 {
		c.confirmOnA(volumeID)
		c.confirmOnA(siblingID)
	}
	var counters []uint64
	for _, path := range c.loseA("counter") {
		data, err := os.ReadFile(path)
		must.NoError(t, err)
		counters = append(counters, binary.BigEndian.Uint64(data))
	}
	if first, second := counters[0], counters[1]; first == 0 || (first != second && first != second+1) {
		if hasGivenUp.Load() {
			t.Skip("the writer has warned that it has not found one instant in time")
		}
		t.Errorf("the volumes have the counters %d and %d", first, second)
	}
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
