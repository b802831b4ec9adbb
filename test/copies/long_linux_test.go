//go:build faults

package copies

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/test/must"
)

var largeFile = flag.Int("large", 2, "the size of the large file, in GiB; each of three stores needs half of that")

const mib = 1 << 20

func noise(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

func command(t *testing.T, name string, args ...string) {
	t.Helper()
	if output, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v: %s", name, args, err, output)
	}
}

func cpuTime(t *testing.T) time.Duration {
	var usage unix.Rusage
	must.NoError(t, unix.Getrusage(unix.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func TestAnIdleVolumeSleepsAndStillCopiesInTime(t *testing.T) {
	c := start(t)
	memory := c.mapFile("mapped", 4096)
	for i := range 5 {
		if took := c.writeWhenIdle("mapped", memory, fmt.Sprint("text-", i)); took > 2*time.Second {
			t.Errorf("a write through mmap was copied after %v", took)
		}
	}
	// The stores free deleted rounds for a while.
	must.NoError(t, task.Sleep(t.Context(), 45*time.Second))
	const span = 30 * time.Second
	before := cpuTime(t)
	must.NoError(t, task.Sleep(t.Context(), span))
	percent := 100 * float64(cpuTime(t)-before) / float64(span)
	t.Logf("a writer and two copies take %.3f%% of a core together", percent)
	if percent > 0.15 {
		t.Error("an idle volume must cost no CPU time")
	}
}

// writeLarge writes a file as fast as it can. Half of its bytes are zeros, in runs that are too short for a hole.
func writeLarge(path string, gib int) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	piece := noise(mib)
	for at := 0; at < len(piece); at += 2048 {
		clear(piece[at : at+1024])
	}
	for i := 0; i < gib<<10 && err == nil; i++ {
		_, err = file.Write(piece)
	}
	return errors.Join(err, file.Close())
}

func TestALargeFileDoesNotMakeTheWriterConfirmAlone(t *testing.T) {
	c := newCluster(t)
	for _, m := range c.machines {
		m.config.Store.Limit = uint64(*largeFile+4) << 29 // half of the file, and 2 GiB
	}
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	a := c.machine("a")
	must.NoError(t, task.Sleep(t.Context(), 8*time.Second)) // The stores must grow out of their sleep.

	began := time.Now()
	written := make(chan error, 1)
	go func() {
		err := writeLarge(a.path("large"), *largeFile)
		t.Logf("%d GiB were written in %v", *largeFile, time.Since(began).Round(time.Second))
		written <- errors.Join(err, os.WriteFile(a.path("end"), []byte("end"), 0o600))
	}()
	isCopied := func() bool { return c.machine("b").has("end", "end") && c.machine("c").has("end", "end") }
	var waits []time.Duration
	var alone int
	for len(written) == 0 || !isCopied() {
		if time.Since(began) > time.Hour {
			t.Fatalf("the copies do not catch up: %v", c.state())
		}
		name, before, sent := fmt.Sprint("small-", len(waits)), c.state(), time.Now()
		c.postPatiently(name)
		waits = append(waits, time.Since(sent).Round(time.Millisecond))
		if !c.machine("b").has(name, name) && !c.machine("c").has(name, name) {
			alone++
			// A volume without confirmers is what raises the alarm.
			hadConfirmers := len(before.GetConfirmers()) > 0
			if hadConfirmers && c.state().GetConfirmersVersion() == before.GetConfirmersVersion() {
				t.Fatalf("%s is confirmed on one machine, and the cluster does not know: %v", name, c.state())
			}
		}
		must.NoError(t, task.Sleep(t.Context(), 200*time.Millisecond))
	}
	must.NoError(t, <-written)
	slices.Sort(waits)
	t.Logf("both copies had it after %v", time.Since(began).Round(time.Second))
	t.Logf("%d of %d small writes were confirmed alone; the median wait was %v, and the worst %v",
		alone, len(waits), waits[len(waits)/2], slices.Max(waits))
	if slices.Max(waits) < 50*time.Second && alone > 0 {
		t.Error("the writer has not waited for its copies")
	}

	c.awaitWriter("a", "b", "c")
	original, err := filepath.EvalSymlinks(a.path("large"))
	must.NoError(t, err)
	heir := c.takeOver()
	command(t, "cmp", original, heir.path("large"))
	for i := range waits {
		_, err := os.Stat(heir.path(fmt.Sprint("small-", i)))
		must.NoError(t, err)
	}
}

// takeOver switches the writer off, and returns the next one when it has the files.
func (c *cluster) takeOver() *machine {
	c.t.Helper()
	old := c.machine(c.state().GetWriter())
	old.off()
	old.setLost(true)
	c.await("a takeover", func(v *copiespb.Volume) bool {
		return v.GetWriter() != old.name && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
	})
	return c.machine(c.state().GetWriter())
}

func (c *cluster) restore(id string) {
	c.t.Helper()
	var err error
	c.do(func(w handover.World) { err = w.Restore(c.volume, id, "UNDO"+id) })
	must.NoError(c.t, err)
}

func TestACopyThatWasLongAwayGetsOnlyWhatItLacks(t *testing.T) {
	const ballast = 32 * mib
	c := start(t)
	a, b, away := c.machine("a"), c.machine("b"), c.machine("c")
	must.NoError(t, os.WriteFile(a.path("ballast"), noise(ballast), 0o600))
	c.post("deleted")
	c.snapshot("S0")
	wait.For(t, patience, "the copy to have all", func() bool { return away.has("deleted", "deleted") })
	away.off()
	away.setLost(true)
	c.awaitWriter("a", "b")

	// The volume gets more snapshots than it keeps, and each of its two writers restarts.
	must.NoError(t, os.Remove(a.path("deleted")))
	files := []string{"ballast"}
	var atSnapshot []string
	writer, other := a, b
	for day := 1; day <= 6; day++ {
		for range 100 {
			files = append(files, fmt.Sprint("file-", len(files)))
			c.post(files[len(files)-1])
		}
		c.snapshot(fmt.Sprint("S", day))
		if day == 4 {
			atSnapshot = slices.Clone(files)
		}
		if day%2 == 0 {
			writer, other = other, writer
			c.move(writer.name)
		} else {
			writer.off()
			writer.on()
		}
		c.awaitWriter(writer.name, other.name)
	}
	c.post("last")
	// These are three that the copy may have, three snapshots, the newest two, and those that a takeover would keep.
	const fewRounds = 8 + copiespb.EarlierRounds
	c.post("very-last")
	for _, m := range []*machine{a, b} {
		c.await("few rounds on "+m.name, func(*copiespb.Volume) bool { return len(m.rounds()) <= fewRounds })
	}

	before := away.received.Load()
	away.setLost(false)
	away.on()
	c.awaitWriter("b", "a", "c")
	c.move("c")
	c.awaitWriter("c", "a", "b")
	wantFiles(t, away.path(""), append(files, "last", "very-last")...)
	if received := away.received.Load() - before; received > ballast/4 {
		t.Errorf("the copy has received %d bytes, although it had the large file", received)
	}
	c.restore("S4")
	c.awaitWriter("c", "a", "b")
	wantFiles(t, away.path(""), atSnapshot...)
	for i := range 3 {
		c.post(fmt.Sprint("after-", i))
		wait.For(t, patience, "both copies", func() bool {
			return a.has(fmt.Sprint("after-", i), "after") && b.has(fmt.Sprint("after-", i), "after")
		})
	}
	for _, m := range c.machines {
		c.await("few rounds on "+m.name, func(*copiespb.Volume) bool { return len(m.rounds()) <= fewRounds })
	}
}

// useOperatorsDir gives a machine a directory on a btrfs that is mounted with the default options, as -volume-dir does.
// It returns a file that the operator keeps there.
func (m *machine) useOperatorsDir() (own string) {
	t := m.cluster.t
	disk, err := btrfs.Open(t.Context(), m.config.Store)
	must.NoError(t, err)
	must.NoError(t, disk.Close())
	command(t, "mount", "-o", "remount,compress=no,relatime,dev", m.config.Store.Dir)
	m.config.Store = btrfs.Config{Dir: filepath.Join(m.config.Store.Dir, "srv")}
	own = filepath.Join(m.config.Store.Dir, "volumes", "site", ".git", "HEAD")
	must.NoError(t, os.MkdirAll(filepath.Dir(own), 0o755))
	must.NoError(t, os.WriteFile(own, nil, 0o644))
	return own
}

func TestVolumesInTheOperatorsDirectories(t *testing.T) {
	c := newCluster(t)
	var own []string
	for _, m := range c.machines {
		own = append(own, m.useOperatorsDir())
	}
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	a := c.machine("a")
	c.post("old")
	c.snapshot("BEFORE")
	c.writeWhenIdle("mapped", c.mapFile("mapped", 4096), "text")
	c.post("new")

	// The writer boots without its disk, and must not begin with an empty volume.
	a.off()
	dir := a.config.Store.Dir
	must.NoError(t, os.Rename(dir, dir+".unmounted"))
	a.on()
	c.await("a takeover", func(v *copiespb.Volume) bool {
		if _, err := os.Stat(a.path("")); err == nil {
			t.Fatal("apps can start on a machine that lacks its disk")
		}
		return v.GetWriter() != "a" && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
	})
	wantFiles(t, c.machine(c.state().GetWriter()).path(""), "old", "mapped", "new")
	c.post("without-a")

	must.NoError(t, os.Rename(dir+".unmounted", dir))
	c.await("the copy on a", func(v *copiespb.Volume) bool { return slices.Contains(v.GetConfirmers(), "a") })
	c.move("a")
	c.awaitWriter("a", "b", "c")
	wantFiles(t, a.path(""), "old", "mapped", "new", "without-a")
	c.restore("BEFORE")
	c.awaitWriter("a", "b", "c")
	wantFiles(t, a.path(""), "old")

	c.do(func(handover.World) { c.volume.Removed = true })
	c.await("the end of the volume", func(v *copiespb.Volume) bool { return len(v.GetHolders()) == 0 })
	for i, m := range c.machines {
		m.off() // The log stays as long as the store is open.
		wantFiles(t, filepath.Join(m.config.Store.Dir, "volumes"), "site")
		wantFiles(t, filepath.Dir(own[i]), "HEAD")
	}
}
