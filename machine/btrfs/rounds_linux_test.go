package btrfs_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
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

func TestEveryKindOfFileArrives(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.write("dir/file", noise(300*kib))
	p.write("odd \n\xff name", []byte("small"))
	p.shell(`ln dir/file link; ln -s /etc/passwd symlink; mkfifo fifo; mknod null c 1 3; cp --reflink dir/file clone
		chown 33:44 . dir/file; chmod 4750 dir/file; chmod 1777 dir; touch nocow; chattr +C nocow; echo text >nocow`)
	must.NoError(t, unix.Mknod(p.path("socket"), unix.S_IFSOCK|0o600, 0))
	must.NoError(t, unix.Setxattr(p.path("dir/file"), "user.color", []byte("red"), 0))
	bindService := append([]byte{1, 0, 0, 2, 0, 4}, make([]byte, 14)...)
	must.NoError(t, unix.Setxattr(p.path("clone"), "security.capability", bindService, 0))
	p.round()

	must.NoError(t, unix.Removexattr(p.path("dir/file"), "user.color"))
	p.shell(`rm fifo socket; mv symlink dir; echo more >>nocow; echo more >>clone; chown 5 clone
		cp --reflink link other`)
	must.NoError(t, unix.Setxattr(p.path("clone"), "security.capability", bindService, 0))
	p.round()

	size, err := btrfs.Size(t.Context(), p.copy.SnapshotPath(p.last))
	if want := uint64(3*300*kib + len("small"+"text\nmore\n"+"more\n")); err != nil || size != want {
		t.Errorf("Size returned %d, %v, want %d", size, err, want)
	}
}

func TestChangedSeesEveryWrite(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.shell(`touch nocow; chattr +C nocow`)
	for _, name := range []string{"plain", "mapped", "direct", "nocow"} {
		writeAt(t, p.open(name, 0), noise(64*kib), 0)
	}
	plain, direct, nocow := p.open("plain", 0), p.open("direct", unix.O_DIRECT), p.open("nocow", unix.O_DIRECT)
	memory, block := mapped(t, p.open("mapped", 0), 64*kib), mapped(t, nil, 4*kib)
	// MariaDB keeps such files.
	writeAt(t, p.open("deleted", 0), noise(64*kib), 0)
	must.NoError(t, os.Remove(p.path("deleted")))
	p.round()
	var hole int64
	changes := map[string]func(){
		"a write":               func() { writeAt(t, plain, noise(1), 5) },
		"a write that is large": func() { writeAt(t, plain, bytes.Repeat(noise(8), 256*kib), 0) },
		"a write through mmap":  func() { memory[100]++ },
		"a direct write":        func() { block[0]++; writeAt(t, direct, block, 4*kib) },
		"a write without COW":   func() { block[0]++; writeAt(t, nocow, block, 4*kib) },
		"a new mode":            func() { must.NoError(t, plain.Chmod(0o600)) },
		"an attribute":          func() { must.NoError(t, unix.Setxattr(p.path("plain"), "user.a", noise(4), 0)) },
		"a hole": func() {
			hole += 8 * kib
			must.NoError(t, unix.Fallocate(int(plain.Fd()), 3, hole, 4*kib))
		},
	}
	for what, change := range changes {
		for range 2 {
			p.wantChanged(false, "a round and reading all files")
			change()
			p.wantChanged(true, what)
			p.round()
		}
	}
}

// Direct writes do not wait for a snapshot, and go to their old place in files that are preallocated or without COW.
func TestDirectWritesDuringRoundsArrive(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.shell(`touch nocow; chattr +C nocow; fallocate -l 4M nocow; fallocate -l 4M reserved; yes | head -c 4M >compressed`)
	var files []*os.File
	for _, name := range []string{"nocow", "reserved", "compressed", "sparse"} {
		files = append(files, p.open(name, unix.O_DIRECT))
	}
	page, random := mapped(t, nil, 16*kib), rand.New(rand.NewPCG(1, 0))
	p.round()
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 400 && err == nil; i++ {
			copy(page, noise(len(page)))
			_, err = files[i%len(files)].WriteAt(page, random.Int64N(1000)*4*kib)
		}
		done <- err
	}()
	for len(done) == 0 {
		p.send()
	}
	must.NoError(t, <-done)
	p.round()
}

// A write in place can fill such a block after the snapshot, as the long test of new preallocated files shows.
func TestNoPreallocatedBlockIsCloned(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.write("data", noise(100*kib))
	p.shell("fallocate -l 1M log")
	p.round()
	writeAt(t, p.open("log", 0), noise(4*kib), 100*kib)
	p.shell("cp --reflink data clone")
	stream := p.stream(p.snapshot())
	if got := btrfs.ClonedFiles(stream); !slices.Equal(got, []string{"data"}) {
		t.Errorf("the stream clones %q, want only the file with data", got)
	}
	must.NoError(t, p.copy.Receive(t.Context(), p.last, bytes.NewReader(stream)))
	wantSame(t, p.path(""), p.copy.SnapshotPath(p.last))
}

func TestChangedDoesNotWriteForOthers(t *testing.T) {
	t.Parallel()
	cfg := btrfstest.New(t)
	store := open(t, cfg)
	if !store.FlushesOne() {
		t.Fatal("this kernel does not flush a single subvolume")
	}
	idle, busy := pairOf(t, store, store, "idle"), pairOf(t, store, store, "busy")
	idle.snapshot()
	busy.snapshot()
	// The kernel may write to the image at any time, but not in each attempt.
	wait.For(t, 30*time.Second, "Changed to leave the image alone", func() bool {
		busy.write(fmt.Sprint(time.Now().UnixNano()), noise(64*kib))
		before := statOf(t, cfg.File).Mtim
		idle.wantChanged(false, "a write to another volume")
		return statOf(t, cfg.File).Mtim == before
	})
	busy.write("file", noise(kib))
	busy.snapshot()

	store.SyncTogether()
	busy.wantChanged(false, "a snapshot")
	writeAt(t, busy.open("file", 0), noise(1), 0)
	busy.wantChanged(true, "a write, with a kernel that syncs all volumes together")
}

func TestZerosAreNotSent(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	log, sparse := p.open("log", 0), p.open("sparse", 0)
	must.NoError(t, unix.Fallocate(int(log.Fd()), 0, 0, 8*mib))
	must.NoError(t, sparse.Truncate(8*mib+5))
	p.write("zeros", make([]byte, 4*mib))
	for i := range int64(3) {
		writeAt(t, log, noise(4*kib), i*4*kib)
		writeAt(t, sparse, noise(10), i*mib)
		if size := p.round(); size > 20*kib {
			t.Errorf("round %d has %d bytes", i, size)
		}
	}
}

func TestHolesOfAnySizeArriveQuickly(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	const far, size = 6 << 30, 1 << 40
	file := p.open("image", 0)
	writeAt(t, file, []byte("old"), far)
	must.NoError(t, file.Truncate(size))
	p.send()
	must.NoError(t, file.Truncate(0))
	must.NoError(t, file.Truncate(size))
	writeAt(t, file, []byte("new"), 0)
	// To read the hole would take minutes.
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(30*time.Second))
	defer cancel()
	parent := p.snapshot()
	var stream bytes.Buffer
	must.NoError(t, p.writer.Send(ctx, p.last, parent, &stream))
	must.NoError(t, p.copy.Receive(ctx, p.last, &stream))

	copied, err := os.Open(p.copy.SnapshotPath(p.last) + "/image")
	must.NoError(t, err)
	defer copied.Close()
	for offset, want := range map[int64]string{0: "new", far: "\x00\x00\x00", size - 3: "\x00\x00\x00"} {
		got := make([]byte, 3)
		if _, err := copied.ReadAt(got, offset); err != nil || string(got) != want {
			t.Errorf("at %d the copy has %q, %v, want %q", offset, got, err, want)
		}
	}
}

func TestAnOldProgramGetsZerosForHoles(t *testing.T) {
	t.Parallel()
	old := open(t, btrfstest.New(t))
	old.PretendOldProgram()
	old.UseOnlyProgram()
	p := pairOf(t, open(t, btrfstest.New(t)), old, "v")
	p.write("file", noise(mib))
	p.round()
	p.shell(`fallocate --punch-hole --offset=8192 --length=500000 file; truncate --size=2000001 file`)
	p.round()
}

func TestARenamedTreeIsNotSentAgain(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	for i := range 100 {
		p.write(fmt.Sprintf("tree/%d/%d", i%10, i), noise(5*kib))
	}
	p.round()
	p.shell(`mkdir new; mv tree new/name; echo more >>new/name/3/3`)
	if size := p.round(); size > 8*kib {
		t.Errorf("the round has %d bytes", size)
	}
}

// The paths in a stream are those of a moment between two snapshots, and the data must come from the right files.
func TestRandomChangesArrive(t *testing.T) {
	t.Parallel()
	// With this seed, round 14 writes to two files that have the same path one after the other.
	eachWay(t, func(_ *testing.T, p *pair) { changeRandomly(p, 3474897542491948006, 15) })
}

func changeRandomly(p *pair, seed uint64, rounds int) {
	random := rand.New(rand.NewPCG(seed, 0))
	place := func() string {
		path := ""
		for range 1 + random.IntN(3) {
			path += "/" + string("abc"[random.IntN(3)])
		}
		return p.path(path)
	}
	change := func(file *os.File) {
		offset, size := random.Int64N(200*kib), 1+random.Int64N(100*kib)
		switch random.IntN(7) {
		case 0:
			must.NoError(p.t, file.Truncate(offset))
		case 1:
			must.NoError(p.t, unix.Fallocate(int(file.Fd()), []uint32{0, 1, 3}[random.IntN(3)], offset, size))
		case 2:
			writeAt(p.t, file, make([]byte, size), offset)
		default:
			writeAt(p.t, file, noise(int(size)), offset)
		}
	}
	for range rounds {
		// Many of these steps fail, because a name is missing or of the wrong kind.
		for range 60 {
			switch random.IntN(10) {
			case 0, 1:
				_ = os.MkdirAll(place(), 0o755)
			case 2, 3:
				flags := uint(random.IntN(2) * unix.RENAME_EXCHANGE)
				_ = unix.Renameat2(unix.AT_FDCWD, place(), unix.AT_FDCWD, place(), flags)
			case 4:
				_ = os.Link(place(), place())
			case 5:
				_ = os.RemoveAll(place() + "/a")
			default:
				if file, err := os.OpenFile(place(), os.O_RDWR|os.O_CREATE, 0o644); err == nil {
					change(file)
					must.NoError(p.t, file.Close())
				}
			}
		}
		p.round()
	}
}

func TestRoundsGoOnAfterATakeover(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	third := open(t, btrfstest.New(t)).Volume("v")
	p.write("large", noise(mib))
	p.round()
	base := p.last
	must.NoError(t, third.Receive(t.Context(), base, bytes.NewReader(p.stream(""))))
	p.write("unconfirmed", []byte("text"))
	must.NoError(t, p.writer.SetAside(1))

	p.writer, p.copy, p.generation = p.copy, p.writer, 2
	must.NoError(t, p.writer.MakeLive(2, base))
	p.wantChanged(false, "MakeLive")
	p.shell(`cp --reflink large clone`)
	p.wantChanged(true, "a new file")
	if size := p.round(); size > 4*kib {
		t.Errorf("the old writer got %d bytes", size)
	}
	wantSnapshots(t, p.copy, base, p.last)
	must.NoError(t, third.Receive(t.Context(), p.last, bytes.NewReader(p.stream(base))))
	wantSame(t, p.path(""), third.SnapshotPath(p.last))

	// In a handover, a copy passes on a round that it has received.
	parent := p.last
	p.shell(`cp --reflink large third`)
	p.round()
	p.writer = p.copy
	must.NoError(t, third.Receive(t.Context(), p.last, bytes.NewReader(p.stream(parent))))
	wantSame(t, p.writer.SnapshotPath(p.last), third.SnapshotPath(p.last))
}

func TestAnInterruptedRoundLeavesNothing(t *testing.T) {
	t.Parallel()
	eachWay(t, testInterruptedRound)
}

func testInterruptedRound(t *testing.T, p *pair) {
	p.round()
	first := p.last
	p.write("file", noise(2*mib))
	stream := p.stream(p.snapshot())
	const endCommand = 10
	for _, size := range []int{0, 17, len(stream) / 2, len(stream) - endCommand, len(stream) - 1} {
		err := p.copy.Receive(t.Context(), p.last, bytes.NewReader(stream[:size]))
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("with %d of %d bytes, Receive returned %v", size, len(stream), err)
		}
		wantSnapshots(t, p.copy, first)
	}
	damaged := bytes.Clone(stream)
	damaged[mib]++
	if err := p.copy.Receive(t.Context(), p.last, bytes.NewReader(damaged)); !errs.Is(err, errs.Invalid) {
		t.Errorf("with a damaged stream, Receive returned %v", err)
	}
	if err := p.copy.Receive(t.Context(), first, bytes.NewReader(stream)); !errors.Is(err, fs.ErrExist) {
		t.Errorf("with a name that is taken, Receive returned %v", err)
	}
	for range 2 {
		must.NoError(t, p.copy.Receive(t.Context(), p.last, bytes.NewReader(stream)))
		wantSnapshots(t, p.copy, first, p.last)
	}
	wantSame(t, p.path(""), p.copy.SnapshotPath(p.last))

	broken, w := io.Pipe()
	broken.Close()
	for _, parent := range []string{"", first} {
		if err := p.writer.Send(t.Context(), p.last, parent, w); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("without a reader, Send returned %v", err)
		}
	}
	// The kernel refuses this while it still sends.
	must.NoError(t, p.writer.Delete(first, p.last, "missing"))
	wantSnapshots(t, p.writer)
}

func TestAStreamStaysInItsVolume(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	p := pairOf(t, open(t, btrfstest.New(t)), store, "v")
	p.round()
	other := store.Volume("other")
	err := other.Receive(t.Context(), "s", bytes.NewReader(p.stream(p.snapshot())))
	if !errs.Is(err, errs.NotFound) {
		t.Errorf("with the parent of another volume, Receive returned %v", err)
	}

	outside := t.TempDir() + "/file"
	must.NoError(t, os.WriteFile(outside, []byte("mine"), 0o600))
	for _, path := range []string{"link", "../../../../../../../../.." + outside} {
		err := other.Receive(t.Context(), "s", bytes.NewReader(btrfs.StreamThatWrites(path, "link", outside)))
		data, _ := os.ReadFile(outside)
		if err == nil || string(data) != "mine" {
			t.Errorf("a write to %s returned %v, and the file outside has %q", path, err, data)
		}
		wantSnapshots(t, other)
	}
}
