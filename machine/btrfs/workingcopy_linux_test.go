package btrfs_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func wantWorkingCopies(t *testing.T, v *btrfs.Volume, want int) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(v.Dir(), ".*"))
	if err != nil || len(found) != want {
		t.Fatalf("the volume has the working copies %q, %v, want %d", found, err, want)
	}
}

func TestAnOrdinaryRoundTakesOneCommit(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	p := pairOf(t, open(t, btrfstest.New(t)), store, "v")
	p.round()
	p.write("first", nil)
	p.round()
	scripts := []string{
		"mkdir -p a/b; yes row | head -c 300000 >a/b/table",
		"echo row >>a/b/table",
		"ln a/b/table link; mv a/b c; rmdir a",
		"chown 12:34 link; chmod 6750 link; chmod 1777 c; touch -d '1999-01-01 00:00:00.123456789' link",
		"fallocate --punch-hole --offset=5000 --length=100000 link",
		"truncate --size=4097 link",
		"truncate --size=1G link; truncate --size=3M link",
		"echo new >saved; mv saved link; rm -r c",
		"yes | head -c 100000 >data; ln -s data symlink; mkfifo fifo",
		"cp --reflink data clone; touch -h -d 1950-01-01 symlink; chmod 600 fifo",
	}
	before, err := store.Transaction()
	must.NoError(t, err)
	for _, script := range scripts {
		p.shell(script)
		p.round()
	}
	after, err := store.Transaction()
	must.NoError(t, err)
	// The kernel may commit once by itself. A round for the program would take five commits more.
	if commits := int(after - before); commits > len(scripts)+2 {
		t.Errorf("%d rounds have taken %d commits", len(scripts), commits)
	}
}

func TestSmallAndLargeRoundsFollowEachOther(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.write("file", noise(100*kib))
	p.round()
	for _, script := range []string{
		"cp --reflink file clone",
		"ln -s file link; mkfifo fifo",
		"touch -h -d 2001-01-01 link",
		"chmod 600 fifo",
		"touch -d 1950-01-01 file",
		"head -c 5M /dev/urandom >large",
	} {
		p.shell("echo ordinary >>file")
		p.round()
		p.shell("echo unusual >>file; " + script)
		p.round()
	}
}

func TestARoundMayHaveAnOlderParent(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.round()
	p.write("kept", noise(kib))
	p.round()
	older := p.last
	p.write("gone", noise(kib))
	p.round()
	p.shell("rm gone")
	p.snapshot()
	must.NoError(t, p.copy.Receive(t.Context(), p.last, bytes.NewReader(p.stream(older))))
	wantSame(t, p.path(""), p.copy.SnapshotPath(p.last))
	wantWorkingCopies(t, p.copy, 1)
}

func TestAWorkingCopyEndsWithItsSnapshotOrItsStore(t *testing.T) {
	t.Parallel()
	cfg := btrfstest.New(t)
	store := open(t, cfg)
	p := pairOf(t, open(t, btrfstest.New(t)), store, "v")
	change := func() {
		t.Helper()
		p.write("file", noise(kib))
		p.round()
		wantWorkingCopies(t, p.copy, 1)
	}
	p.round()
	change()

	must.NoError(t, store.Close())
	p.copy = open(t, cfg).Volume("v")
	wantWorkingCopies(t, p.copy, 0)
	change()

	// The blocks of the working copy may be the damaged ones.
	must.NoError(t, p.copy.Replace(t.Context(), p.last, bytes.NewReader(p.stream(""))))
	wantWorkingCopies(t, p.copy, 0)
	change()

	names, err := p.copy.Snapshots()
	must.NoError(t, err)
	must.NoError(t, p.copy.Delete(names...))
	wantWorkingCopies(t, p.copy, 0)
	if notes := attributesOf(t, p.copy.SnapshotPath("")); notes != "" {
		t.Errorf("the deleted snapshots have left %s", notes)
	}
}

// Release 0.3 knows a snapshot only by the mark that "btrfs receive" gives it, as this test's plain program does.
func TestSnapshotsOfAWorkingCopyKeepTheirIdentity(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	old := open(t, btrfstest.New(t)).Volume("v").Dir()
	must.NoError(t, os.Mkdir(old, 0o700))
	sendToOld := func(parent string) {
		t.Helper()
		program := exec.Command("btrfs", "receive", old)
		program.Stdin = bytes.NewReader(p.stream(parent))
		if output, err := program.CombinedOutput(); err != nil {
			t.Fatalf("btrfs receive: %v: %s", err, output)
		}
		wantSame(t, p.writer.SnapshotPath(p.last), filepath.Join(old, p.last))
	}
	p.round()
	p.write("file", noise(100*kib))
	p.round()
	sendToOld("")

	// The copy passes on a round that it has received, and then takes over.
	parent := p.last
	p.write("other", noise(kib))
	p.round()
	must.NoError(t, p.writer.SetAside(1))
	p.writer, p.copy, p.generation = p.copy, p.writer, 2
	sendToOld(parent)
	parent = p.last
	must.NoError(t, p.writer.MakeLive(2, parent))
	p.shell("cp --reflink file clone")
	p.round()
	sendToOld(parent)
}

func TestOrdinaryCommandsStayInTheirVolume(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	p := pairOf(t, open(t, btrfstest.New(t)), store, "v")
	neighbor := pairOf(t, store, store, "neighbor")
	neighbor.write("file", []byte("mine"))
	p.shell(fmt.Sprintf("touch file; ln -s %s absolute; ln -s ../../neighbor/live-1 relative; ln -s %s direct",
		neighbor.path(""), neighbor.path("file")))
	p.round()
	real := p.stream(p.snapshot())
	before := filesIn(t, neighbor.path(""))
	for _, path := range []string{"absolute/file", "relative/file", "direct", neighbor.path("file"), "../../neighbor/live-1/file"} {
		for i, stream := range btrfs.ForgedStreams(real, path) {
			err := p.copy.Receive(t.Context(), "forged", bytes.NewReader(stream))
			if after := filesIn(t, neighbor.path("")); !maps.Equal(after, before) {
				t.Fatalf("stream %d for %s returned %v, and the other volume has %v", i, path, err, after)
			}
			must.NoError(t, p.copy.Delete("forged"))
		}
	}
	must.NoError(t, p.copy.Receive(t.Context(), p.last, bytes.NewReader(real)))
	wantSame(t, p.path(""), p.copy.SnapshotPath(p.last))
}

func TestChangesDuringRoundsArrive(t *testing.T) {
	t.Parallel()
	eachWay(t, func(_ *testing.T, p *pair) { changeDuringRounds(p, 1, 20) })
}

// changeDuringRounds lets each snapshot catch files in the middle of calls, and compares it with its copy.
func changeDuringRounds(p *pair, seed uint64, rounds int) {
	var hasEnded atomic.Bool
	var programs sync.WaitGroup
	defer programs.Wait()
	defer hasEnded.Store(true)
	for i, limit := range []int64{3 * kib, 20 * kib, 200 * kib} { // Btrfs keeps the smallest files in its metadata.
		file := p.open(fmt.Sprint("file-", i), 0)
		memory, random := mapped(p.t, file, int(2*limit)), rand.New(rand.NewPCG(seed, uint64(i)))
		programs.Go(func() {
			for !hasEnded.Load() {
				if err := changeOnce(file, memory, random); err != nil {
					p.t.Error(err)
					return
				}
			}
		})
	}
	for range rounds {
		parent := p.last
		p.send()
		wantSame(p.t, p.writer.SnapshotPath(p.last), p.copy.SnapshotPath(p.last))
		if parent != "" {
			must.NoError(p.t, errors.Join(p.writer.Delete(parent), p.copy.Delete(parent)))
		}
	}
}

// changeOnce changes a random part of a file, which memory maps.
func changeOnce(file *os.File, memory []byte, random *rand.Rand) error {
	offset, size := random.Int64N(int64(len(memory)/2)), 1+random.Int64N(int64(len(memory)/4))
	data := noise(int(size))
	if random.IntN(2) == 0 {
		data = bytes.Repeat(data[:1], len(data)) // The store compresses this.
	}
	switch random.IntN(6) {
	case 0:
		return file.Truncate(offset)
	case 1, 2:
		const keep, punch, zero = unix.FALLOC_FL_KEEP_SIZE, unix.FALLOC_FL_PUNCH_HOLE, unix.FALLOC_FL_ZERO_RANGE
		modes := []uint32{0, keep, keep | punch, zero, keep | zero}
		return unix.Fallocate(int(file.Fd()), modes[random.IntN(len(modes))], offset, size)
	case 3:
		info, err := file.Stat()
		if err == nil && offset < info.Size() {
			copy(memory[offset:info.Size()], data)
		}
		return err
	}
	_, err := file.WriteAt(data, offset)
	return err
}
