package btrfs_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// logging is a pair whose copy appends rounds to its log.
type logging struct {
	*pair
	cfg   btrfs.Config
	store *btrfs.Store
}

// newLogging returns a pair whose copy has the first round as a snapshot.
func newLogging(t *testing.T) *logging {
	l := &logging{cfg: btrfstest.New(t)}
	l.store = open(t, l.cfg)
	l.pair = pairOf(t, open(t, btrfstest.New(t)), l.store, "v")
	l.append()
	return l
}

// append takes a snapshot and appends it. It returns the parent.
func (l *logging) append() (parent string) {
	l.t.Helper()
	parent = l.snapshot()
	must.NoError(l.t, l.copy.Append(l.t.Context(), l.last, "", bytes.NewReader(l.stream(parent))))
	return parent
}

func (l *logging) appendFile(text string) (parent string) {
	l.t.Helper()
	l.write(text, []byte("has "+text))
	return l.append()
}

// cutPower goes on with what the copy's disk has now. Nothing may be writing to it.
func (l *logging) cutPower() {
	l.t.Helper()
	must.NoError(l.t, l.store.Probe()) // Otherwise the kernel could commit by itself while the image is read.
	next := afterPowerCut(l.t, l.cfg)
	if _, err := os.Stat(btrfs.LogDir(l.cfg)); err == nil {
		command(l.t, "cp", "-r", btrfs.LogDir(l.cfg), btrfs.LogDir(next))
	}
	_ = l.store.Close() // It fails if the log is spoiled.
	wait.For(l.t, 30*time.Second, "the store to be unmounted", func() bool { return unix.Unmount(l.cfg.Dir, 0) == nil })
	l.cfg = next
	l.store = open(l.t, next)
	l.copy = l.store.Volume("v")
}

func (l *logging) isApplied(name string) bool {
	_, err := os.Stat(l.copy.SnapshotPath(name))
	return err == nil
}

func (l *logging) wantListed(want ...string) {
	l.t.Helper()
	if got, err := l.copy.Snapshots(); err != nil || !slices.Equal(got, want) {
		l.t.Fatalf("the snapshots are %q, %v, want %q", got, err, want)
	}
}

func TestLoggedRoundsTakeNoCommits(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	l.appendFile("first")
	before, err := l.store.Transaction()
	must.NoError(t, err)
	for i := range 20 {
		must.NoError(t, l.copy.Delete(l.appendFile(fmt.Sprint(i))))
	}
	l.wantListed("r000001", l.last)
	must.NoError(t, l.copy.ApplyLog())
	after, err := l.store.Transaction()
	must.NoError(t, err)
	// The working copy, the snapshot and the watermark take one each, and the kernel may commit by itself.
	if commits := after - before; commits > 6 {
		t.Errorf("20 rounds have taken %d commits", commits)
	}
	wantSnapshots(t, l.copy, "r000001", l.last)
	wantSame(t, l.path(""), l.copy.SnapshotPath(l.last))
}

func TestTheLogIsAppliedWhenItsFilesAreNeeded(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	for what, need := range map[string]func() error{
		"Send": func() error { return l.copy.Send(t.Context(), l.last, "", io.Discard) },
		"Pin": func() error {
			_, err := l.copy.Pin(l.copy.SnapshotPath(l.last))
			return err
		},
		"MakeLive": func() error { return errors.Join(l.copy.MakeLive(2, l.last), l.copy.SetAside(2)) },
		"Close": func() error {
			err := l.store.Close()
			// Release 0.4 would find no more than this.
			must.NoError(t, os.RemoveAll(btrfs.LogDir(l.cfg)))
			l.store = open(t, l.cfg)
			l.copy = l.store.Volume("v")
			return err
		},
		"a large round": func() error {
			l.write("large", noise(5*mib))
			l.append()
			return nil
		},
	} {
		l.appendFile(what)
		if l.isApplied(l.last) {
			t.Fatalf("the round before %s has not waited in the log", what)
		}
		must.NoError(t, need())
		wantSame(t, l.path(""), l.copy.SnapshotPath(l.last))
	}
}

func TestARunningStoreAppliesItsLog(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	must.NoError(t, l.store.Close())
	// The same file system stands for that of an operator.
	l.store = open(t, btrfs.Config{Dir: l.cfg.Dir, ApplyInterval: 10 * time.Millisecond})
	l.copy = l.store.Volume("v")
	run(t, l.store)
	for i := range 10 {
		must.NoError(t, l.copy.Delete(l.appendFile(fmt.Sprint(i))))
	}
	wait.For(t, time.Minute, "only the newest snapshot", func() bool {
		entries, _ := os.ReadDir(l.copy.SnapshotPath(""))
		return len(entries) == 1 && entries[0].Name() == l.last
	})
	wantSame(t, l.path(""), l.copy.SnapshotPath(l.last))
}

// On some kernels, the old and the new value must fit into one node together.
func TestALoggedAttributeCanGrow(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	for _, size := range []int{2500, 3000} {
		l.write("file", nil)
		_ = unix.Removexattr(l.path("file"), "user.a") // At first it is missing.
		must.NoError(t, unix.Setxattr(l.path("file"), "user.a", noise(size), 0))
		l.append()
	}
	must.NoError(t, l.copy.ApplyLog())
	wantSame(t, l.path(""), l.copy.SnapshotPath(l.last))
}

func TestBadRoundsAreNotLogged(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	deleted := l.appendFile("logged")
	must.NoError(t, l.copy.Delete(deleted))
	logged := l.last
	l.write("file", noise(kib))
	whole := l.stream(l.snapshot())
	damaged := bytes.Clone(whole)
	damaged[len(damaged)/2]++
	receive := func(stream []byte) error { return l.copy.Append(t.Context(), l.last, "", bytes.NewReader(stream)) }
	for i, stream := range append(btrfs.ForgedStreams(whole, "../file"), damaged, whole[:len(whole)-1]) {
		if receive(stream) == nil {
			t.Errorf("stream %d was taken", i)
		}
	}
	if err := receive(l.stream(deleted)); !errs.Is(err, errs.NotFound) {
		t.Errorf("with a deleted parent, Append returned %v", err)
	}
	wantSnapshots(t, l.copy, logged)
}

func TestTheLogKeepsTheRoomToBeApplied(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	before := l.store.Room()
	l.write("file", noise(3*mib))
	l.append()
	if after := l.store.Room(); l.isApplied(l.last) || after.Free > before.Free-3*mib {
		t.Errorf("a logged round has turned %+v into %+v", before, after)
	}
	ballast, err := os.Create(l.cfg.Dir + "/ballast")
	must.NoError(t, err)
	defer ballast.Close()
	must.NoError(t, unix.Fallocate(int(ballast.Fd()), 0, 0, int64(before.Free-before.Reserve)))
	must.NoError(t, l.store.Probe())
	l.appendFile("without room")
	wantSame(t, l.path(""), l.copy.SnapshotPath(l.last))
}

func TestRoundsArriveWithoutALog(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	must.NoError(t, os.WriteFile(btrfs.LogDir(l.cfg), nil, 0o600))
	l.appendFile("file")
	wantSame(t, l.path(""), l.copy.SnapshotPath(l.last))
}

func TestATornRoundIsMissingAndArrivesAgain(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	l.appendFile("confirmed")
	confirmed := l.appendFile("torn")
	btrfstest.SpoilLog(t, l.cfg, "has torn")
	l.cutPower()
	wantSnapshots(t, l.copy, "r000001", confirmed)
	must.NoError(t, l.copy.Append(t.Context(), l.last, "", bytes.NewReader(l.stream(confirmed))))
	l.cutPower()
	wantSame(t, l.path(""), l.copy.SnapshotPath(l.last))
}

func TestALogThatCannotBeAppliedIsKept(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	l.appendFile("spoiled")
	l.appendFile("newest")
	newest := l.last
	spoiled := btrfstest.SpoilLog(t, l.cfg, "has spoiled")
	wantFailure := func() {
		t.Helper()
		if names, failure := l.copy.Unapplied(); failure == nil || !slices.Contains(names, newest) {
			t.Fatalf("Unapplied returned %q, %v", names, failure)
		}
	}
	if l.copy.ApplyLog() == nil {
		t.Fatal("a spoiled log was applied")
	}
	wantFailure()
	if l.copy.Append(t.Context(), "next", "", bytes.NewReader(l.stream(l.snapshot()))) == nil {
		t.Error("the volume has taken another round")
	}
	l.wantListed("r000001", "r000002", newest)
	l.cutPower()
	wantFailure()

	// The entries outlast a restart, and apply once their cause is mended.
	if l.store.Close() == nil {
		t.Error("Close has hidden the failure")
	}
	btrfstest.SpoilLog(t, l.cfg, spoiled)
	l.store = open(t, l.cfg)
	l.copy = l.store.Volume("v")
	wantSame(t, l.writer.SnapshotPath(newest), l.copy.SnapshotPath(newest))
}

func TestTheLogBringsNothingBackThatWasReplacedOrRemoved(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	l.appendFile("replaced")
	must.NoError(t, l.copy.Replace(t.Context(), l.last, bytes.NewReader(l.stream(""))))
	wantSnapshots(t, l.copy, l.last)

	l.appendFile("removed")
	must.NoError(t, l.copy.Remove())
	l.snapshot()
	must.NoError(t, l.copy.Append(t.Context(), l.last, "", bytes.NewReader(l.stream(""))))
	base := l.appendFile("again")
	l.cutPower()
	wantSnapshots(t, l.copy, base, l.last)
}

// After a crash, release 0.4 may run for a while. It neither applies nor removes the log.
func TestAWriterIgnoresALogFromBeforeAnOlderRelease(t *testing.T) {
	t.Parallel()
	l := newLogging(t)
	base := l.appendFile("ignored")
	command(t, "btrfs", "subvolume", "snapshot", l.copy.SnapshotPath(base), l.copy.LivePath(2))
	command(t, "btrfs", "subvolume", "delete", l.copy.SnapshotPath(base))
	l.cutPower()
	must.NoError(t, l.copy.Snapshot(2, "new"))
	must.NoError(t, l.copy.Send(t.Context(), "new", "", io.Discard))
	l.wantListed("new")
}

func TestLoggedRoundsSurviveRandomPowerCuts(t *testing.T) {
	t.Parallel()
	logRandomly(t, 1, 60)
}

// logRandomly appends rounds with any parent, deletes some, and cuts the power before, during and after their application.
func logRandomly(t *testing.T, seed uint64, steps int) {
	l := newLogging(t)
	random := rand.New(rand.NewPCG(seed, 0))
	kept := map[string]bool{l.last: true}
	anyKept := func() string { return slices.Sorted(maps.Keys(kept))[random.IntN(len(kept))] }
	for step := range steps {
		for range 10 {
			changeAnything(l.pair, random)
		}
		parent := l.snapshot()
		if random.IntN(4) == 0 {
			parent = anyKept()
		}
		must.NoError(t, l.copy.Append(t.Context(), l.last, "", bytes.NewReader(l.stream(parent))))
		kept[l.last] = true
		for len(kept) > 1+random.IntN(5) {
			if name := anyKept(); name != l.last {
				must.NoError(t, l.copy.Delete(name))
				delete(kept, name)
			}
		}
		l.wantListed(slices.Sorted(maps.Keys(kept))...)
		if random.IntN(4) == 0 {
			must.NoError(t, l.store.ApplyOlderEntries())
		}
		if step%15 != 14 {
			continue
		}
		must.NoError(t, l.copy.ApplyHalfway(random.IntN(4)))
		l.cutPower()
		// Deleted snapshots may have come back.
		listed, err := l.copy.Snapshots()
		must.NoError(t, err)
		for _, name := range listed {
			kept[name] = true
		}
		for name := range kept {
			wantSame(t, l.writer.SnapshotPath(name), l.copy.SnapshotPath(name))
		}
	}
}
