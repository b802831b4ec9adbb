package btrfs_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func statOf(t *testing.T, path string) (stat unix.Stat_t) {
	t.Helper()
	must.NoError(t, unix.Stat(path, &stat))
	return stat
}

func wantAllocated(t *testing.T, image string) {
	t.Helper()
	if stat := statOf(t, image); stat.Blocks*512 < stat.Size {
		t.Errorf("%d of the image's %d bytes are allocated", stat.Blocks*512, stat.Size)
	}
}

func TestAStoreOutlivesItsService(t *testing.T) {
	t.Parallel()
	cfg := btrfstest.New(t)
	must.NoError(t, os.WriteFile(cfg.File+".new", []byte("half formatted"), 0o600))
	if btrfs.Exists(cfg) {
		t.Fatal("a store exists before it is made")
	}
	store := open(t, cfg)
	wantAllocated(t, cfg.File)
	p := pairOf(t, store, store, "v")
	for path, want := range map[string]uint32{cfg.Dir: 0o700, cfg.File: 0o600, p.path(""): 0o755} {
		if got := statOf(t, path).Mode & 0o7777; got != want {
			t.Errorf("%s has the mode %o, want %o", path, got, want)
		}
	}
	app := p.open("file", 0)
	p.snapshot()
	command(t, "btrfs", "subvolume", "create", p.writer.SnapshotPath(".unfinished-round"))

	restart := func() {
		t.Helper()
		store = open(t, cfg)
		p.writer = store.Volume("v")
		wantSnapshots(t, p.writer, p.last)
		ids, err := store.Volumes()
		if !btrfs.Exists(cfg) || err != nil || !slices.Equal(ids, []string{"v"}) {
			t.Fatalf("the store has the volumes %q, %v", ids, err)
		}
	}
	must.NoError(t, store.Close())
	restart()
	p.wantChanged(false, "a restart")

	// The app keeps the file system alive, so a second loop device would destroy it.
	must.NoError(t, store.Close())
	must.NoError(t, unix.Unmount(cfg.Dir, unix.MNT_DETACH))
	restart()
	writeAt(t, app, []byte("text"), 0)
	p.wantChanged(true, "a write through the old mount")
}

func TestAFileThatIsThereIsNotFormatted(t *testing.T) {
	t.Parallel()
	cfg := btrfstest.New(t)
	data := noise(mib)
	must.NoError(t, os.WriteFile(cfg.File, data, 0o600))
	_, err := btrfs.Open(t.Context(), cfg)
	after, _ := os.ReadFile(cfg.File)
	if err == nil || !bytes.Equal(after, data) {
		t.Errorf("Open returned %v, and the file is unchanged: %v", err, bytes.Equal(after, data))
	}
}

// afterPowerCut returns a store on what the image has on the disk now. Nothing may be writing to it.
func afterPowerCut(t *testing.T, cfg btrfs.Config) btrfs.Config {
	t.Helper()
	next := btrfstest.New(t)
	command(t, "cp", "--sparse=always", cfg.File, next.File)
	return next
}

// unmount waits until the kernel has forgotten a store, since older kernels refuse to mount a copy beside it.
func unmount(t *testing.T, store *btrfs.Store, cfg btrfs.Config) {
	t.Helper()
	must.NoError(t, store.Close())
	wait.For(t, 30*time.Second, "the store to be unmounted", func() bool { return unix.Unmount(cfg.Dir, 0) == nil })
}

func TestAPowerCutKeepsWhatWasPromised(t *testing.T) {
	t.Parallel()
	writerCfg, copyCfg := btrfstest.New(t), btrfstest.New(t)
	writer, copy := open(t, writerCfg), open(t, copyCfg)
	p := pairOf(t, writer, copy, "v")
	p.write("file", noise(mib))
	p.send()
	p.shell(`dd if=/dev/urandom of=file bs=4096 count=1 conv=notrunc,fsync`)
	writerNext, copyNext := afterPowerCut(t, writerCfg), afterPowerCut(t, copyCfg)
	unmount(t, writer, writerCfg)
	unmount(t, copy, copyCfg)

	p.writer, p.copy = open(t, writerNext).Volume("v"), open(t, copyNext).Volume("v")
	wantAllocated(t, writerNext.File)
	wantSame(t, p.writer.SnapshotPath(p.last), p.copy.SnapshotPath(p.last))
	p.wantChanged(true, "a synced write that the mount has replayed")
	p.round()
	p.wantChanged(false, "a round")
}

func TestTheImageGrowsAndStaysAllocated(t *testing.T) {
	t.Parallel()
	cfg := btrfstest.New(t)
	must.NoError(t, open(t, cfg).Close())
	// A growth was interrupted before the file system had heard of it.
	must.NoError(t, os.Truncate(cfg.File, 320*mib))
	cfg.Limit = 512 * mib
	store := open(t, cfg)
	p := pairOf(t, store, store, "v")
	must.NoError(t, unix.Fallocate(int(p.open("large", 0).Fd()), 0, 0, 330*mib))
	command(t, "sync", "--file-system", cfg.Dir) // Btrfs may count new extents only at its next commit.
	if usage := store.Usage(); usage.Limit != cfg.Limit || usage.Used < 330*mib {
		t.Errorf("the usage is %+v", usage)
	}

	command(t, "fstrim", cfg.Dir)
	run(t, store)
	isAllocated := func() bool { return statOf(t, cfg.File).Blocks*512 >= 512*mib }
	wait.For(t, 30*time.Second, "the holes to be filled", isAllocated)
}

func TestAnIdleStoreWakesForAWrite(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	app := pairOf(t, store, store, "v").open("file", 0)
	// A wait also ends when btrfs assigns room, which the kernel's workers may still do for a new store.
	wait.For(t, time.Minute, "a wait to outlast a look at the idle store", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 1200*time.Millisecond)
		defer cancel()
		err := store.AwaitWrite(ctx)
		return err != nil && ctx.Err() != nil
	})

	woken := make(chan error, 1)
	go func() { woken <- store.AwaitWrite(t.Context()) }()
	wait.For(t, 30*time.Second, "the store to wake", func() bool {
		writeAt(t, app, []byte("text"), 0)
		return len(woken) > 0
	})
	must.NoError(t, <-woken)
}

// fill takes all room for data, and returns the error that stopped it.
func fill(p *pair) error {
	file := p.open("ballast", 0)
	defer file.Close()
	var size int64
	for _, step := range []int64{8 * mib, 256 * kib} {
		for size < 1<<30 && unix.Fallocate(int(file.Fd()), 0, size, step) == nil {
			size += step
		}
	}
	return os.WriteFile(p.path("last"), noise(4*mib), 0o644)
}

func TestTheRoomExcludesWhatIsNotOnTheDiskYet(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	volume := store.Volume("v")
	must.NoError(t, volume.MakeLive(1, ""))
	before := store.Room()
	noise := make([]byte, 20*mib)
	_, _ = rand.Read(noise)
	must.NoError(t, os.WriteFile(filepath.Join(volume.LivePath(1), "unsynced"), noise, 0o600))
	if after := store.Room(); before.IsShort() || after.Free > before.Free-15*mib {
		t.Errorf("20 MiB have changed the room from %+v to %+v", before, after)
	}
}

func TestAFullStoreRefusesWritesAndRecovers(t *testing.T) {
	t.Parallel()
	full := open(t, btrfstest.New(t))
	run(t, full)
	if problem := full.Usage().Problem; problem != "" {
		t.Errorf("an empty store has the problem %q", problem)
	}
	other := open(t, btrfstest.New(t))
	p, incoming := pairOf(t, full, other, "v"), pairOf(t, other, full, "incoming")
	if err := fill(p); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("a write to a full store returned %v", err)
	}
	if problem := full.Usage().Problem; !strings.Contains(problem, "full") {
		t.Errorf("a full store has the problem %q", problem)
	}
	if _, _, err := full.Scrub(t.Context(), btrfs.Position{}); !errs.Is(err, errs.Exhausted) {
		t.Errorf("the scrub of a full store returned %v", err)
	}
	p.send()

	incoming.write("file", noise(10*mib))
	stream := incoming.stream(incoming.snapshot())
	if err := incoming.copy.Receive(t.Context(), incoming.last, bytes.NewReader(stream)); err == nil {
		t.Fatal("a full store has received a large round")
	}
	wantSnapshots(t, incoming.copy)

	must.NoError(t, os.Remove(p.path("ballast")))
	// The refused write has changed the time of this file only in memory, so no snapshot has that time.
	must.NoError(t, os.Chtimes(p.path("last"), time.Time{}, time.Now()))
	parent := p.last
	p.round()
	must.NoError(t, p.writer.Delete(parent))
	wait.For(t, time.Minute, "the room to be freed", func() bool { return full.Usage().Problem == "" })
	// Metadata can use that room only when the kernel has taken it back from data. A sender tries again too.
	wait.For(t, time.Minute, "the large round to arrive", func() bool {
		return incoming.copy.Receive(t.Context(), incoming.last, bytes.NewReader(stream)) == nil
	})
	wantSame(t, incoming.path(""), incoming.copy.SnapshotPath(incoming.last))
}

func TestLiveFilesAreSetAside(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	p := pairOf(t, store, store, "v")
	v := p.writer
	p.write("file", []byte("text"))
	must.NoError(t, v.MakeLive(1, ""))
	if err := v.MakeLive(2, ""); !errs.Is(err, errs.Conflict) {
		t.Errorf("a second live subvolume returned %v", err)
	}
	for _, generation := range []uint64{7, 1, 1} {
		must.NoError(t, v.SetAside(generation))
	}
	live, _ := v.Live()
	asides, err := v.Asides()
	must.NoError(t, err)
	if live != 0 || len(asides) != 1 || asides[0].Generation != 1 || time.Since(asides[0].Since) > time.Hour {
		t.Fatalf("generation %d is live, and the asides are %v", live, asides)
	}
	file := filepath.Join(asides[0].Path, "file")
	if data, _ := os.ReadFile(file); string(data) != "text" || !errors.Is(os.Remove(file), unix.EROFS) {
		t.Errorf("the aside has %q, or is writable", data)
	}
	must.NoError(t, v.DeleteAside(1))
	if asides, _ := v.Asides(); len(asides) != 0 {
		t.Errorf("the asides are %v", asides)
	}
	for _, name := range []string{"", "..", ".hidden", "a/b"} {
		for _, err := range []error{store.Volume(name).Remove(), v.Delete(name), v.Snapshot(1, name)} {
			if !errs.Is(err, errs.Invalid) {
				t.Errorf("the name %q returned %v", name, err)
			}
		}
	}
}

func TestNestedSubvolumesAreRefusedAndRemoved(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	p, neighbor := pairOf(t, store, store, "v"), pairOf(t, store, store, "neighbor")
	neighbor.write("file", noise(mib))
	p.shell(fmt.Sprintf(`ln -s %s absolute; ln -s ../../neighbor relative; mkfifo fifo`, neighbor.path("")))
	p.snapshot()
	if size, err := btrfs.Size(t.Context(), p.writer.SnapshotPath(p.last)); size != 0 || err != nil {
		t.Errorf("Size returned %d, %v", size, err)
	}
	p.shell(`mkdir dir; btrfs subvolume create dir/a; btrfs subvolume create dir/a/b; btrfs property set dir/a ro true`)
	p.wantChanged(true, "a new subvolume")
	if err := p.writer.Snapshot(1, "s"); !errs.Is(err, errs.Conflict) {
		t.Errorf("Snapshot returned %v", err)
	}
	must.NoError(t, p.writer.SetAside(1))
	for range 2 {
		must.NoError(t, p.writer.Remove())
	}
	if _, err := os.Stat(p.writer.Dir()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the volume's directory is still there: %v", err)
	}
	statOf(t, neighbor.path("file"))
}

func TestAStoreOnTheOperatorsBtrfs(t *testing.T) {
	t.Parallel()
	disk := btrfstest.New(t)
	open(t, disk)
	command(t, "mount", "-o", "remount,compress=no", disk.Dir)
	command(t, "btrfs", "subvolume", "create", disk.Dir+"/@data")
	cfg := btrfs.Config{Dir: t.TempDir()}
	command(t, "mount", "--bind", disk.Dir+"/@data", cfg.Dir)
	t.Cleanup(func() { must.NoError(t, unix.Unmount(cfg.Dir, unix.MNT_DETACH)) })
	if _, err := btrfs.Open(t.Context(), btrfs.Config{Dir: "/proc"}); err == nil || btrfs.Exists(cfg) {
		t.Errorf("a directory that is not on btrfs returned %v, or a store exists too early", err)
	}

	store, other := open(t, cfg), open(t, btrfstest.New(t))
	for _, p := range []*pair{pairOf(t, store, other, "out"), pairOf(t, other, store, "in")} {
		before := used(t, cfg)
		for i := range 2 {
			p.write(fmt.Sprint(i), bytes.Repeat([]byte("text"), mib))
			p.round()
		}
		if grown := used(t, cfg) - before; grown > 2*mib {
			t.Errorf("8 MiB of text take %d bytes", grown)
		}
	}
}
