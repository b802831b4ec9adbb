package btrfs_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/internal/diskspace"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

const (
	kib = 1 << 10
	mib = 1 << 20
)

func open(t *testing.T, cfg btrfs.Config) *btrfs.Store {
	t.Helper()
	store, err := btrfs.Open(t.Context(), cfg)
	must.NoError(t, err)
	t.Cleanup(func() { store.Close() })
	return store
}

// run runs a store until the test ends.
func run(t *testing.T, store *btrfs.Store) {
	done := make(chan error)
	go func() { done <- store.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
	})
}

// pair is a volume on its writer's store and on that of a copy.
type pair struct {
	t            *testing.T
	writer, copy *btrfs.Volume
	generation   uint64
	rounds       int
	last         string // the newest snapshot
	sent         int    // the size of the newest timed round, in bytes
}

func newPair(t *testing.T) *pair {
	return pairOf(t, open(t, btrfstest.New(t)), open(t, btrfstest.New(t)), "v")
}

// eachWay runs a test with a copy that applies small streams itself, and with one that leaves all to "btrfs receive".
func eachWay(t *testing.T, test func(*testing.T, *pair)) {
	t.Run("working copy", func(t *testing.T) { test(t, newPair(t)) })
	t.Run("program", func(t *testing.T) {
		store := open(t, btrfstest.New(t))
		store.UseOnlyProgram()
		test(t, pairOf(t, open(t, btrfstest.New(t)), store, "v"))
	})
}

func pairOf(t *testing.T, writer, copy *btrfs.Store, id string) *pair {
	p := &pair{t: t, writer: writer.Volume(id), copy: copy.Volume(id), generation: 1}
	must.NoError(t, p.writer.MakeLive(1, ""))
	return p
}

func (p *pair) path(name string) string { return filepath.Join(p.writer.LivePath(p.generation), name) }

func (p *pair) write(name string, data []byte) {
	p.t.Helper()
	must.NoError(p.t, os.MkdirAll(filepath.Dir(p.path(name)), 0o755))
	must.NoError(p.t, os.WriteFile(p.path(name), data, 0o644))
}

func (p *pair) open(name string, flags int) *os.File {
	p.t.Helper()
	file, err := os.OpenFile(p.path(name), os.O_RDWR|os.O_CREATE|flags, 0o644)
	must.NoError(p.t, err)
	p.t.Cleanup(func() { file.Close() })
	return file
}

// shell runs a script in the live subvolume.
func (p *pair) shell(script string) {
	p.t.Helper()
	command(p.t, "sh", "-ec", `cd "$0"; `+script, p.path(""))
}

func command(t *testing.T, name string, args ...string) {
	t.Helper()
	if output, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v: %s", name, args, err, output)
	}
}

// snapshot takes the next snapshot, and returns the one before it.
func (p *pair) snapshot() (parent string) {
	p.t.Helper()
	p.rounds++
	parent, p.last = p.last, fmt.Sprintf("r%06d", p.rounds)
	must.NoError(p.t, p.writer.Snapshot(p.generation, p.last))
	return parent
}

// stream returns the difference between the newest snapshot and a parent.
func (p *pair) stream(parent string) []byte {
	p.t.Helper()
	var stream bytes.Buffer
	must.NoError(p.t, p.writer.Send(p.t.Context(), p.last, parent, &stream))
	return stream.Bytes()
}

// send takes a snapshot and copies it. It returns the size of the stream.
func (p *pair) send() int {
	p.t.Helper()
	stream := p.stream(p.snapshot())
	must.NoError(p.t, p.copy.Receive(p.t.Context(), p.last, bytes.NewReader(stream)))
	return len(stream)
}

// round is send with a check that the copy has what the apps see.
func (p *pair) round() int {
	p.t.Helper()
	size := p.send()
	wantSame(p.t, p.path(""), p.copy.SnapshotPath(p.last))
	return size
}

func (p *pair) wantChanged(want bool, after string) {
	p.t.Helper()
	changed, err := p.writer.Changed(p.generation, p.last)
	must.NoError(p.t, err)
	if changed != want {
		p.t.Fatalf("Changed is %v after %s", changed, after)
	}
}

func wantSame(t *testing.T, original, copied string) {
	t.Helper()
	want, got := filesIn(t, original), filesIn(t, copied)
	for name := range maps.Keys(want) {
		if got[name] != want[name] {
			t.Fatalf("%s is %q in the copy, want %q", name, got[name], want[name])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("the copy has %d files, want %d", len(got), len(want))
	}
}

// filesIn describes each file below a directory.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var stat unix.Stat_t
		if err := errors.Join(err, unix.Lstat(path, &stat)); err != nil {
			return err
		}
		if entry.IsDir() {
			stat.Nlink = 1 // Other file systems than btrfs count the subdirectories.
		}
		text := fmt.Sprintf("mode %o owner %d:%d links %d device %d",
			stat.Mode, stat.Uid, stat.Gid, stat.Nlink, stat.Rdev)
		if entry.Type().IsRegular() {
			data, err := os.ReadFile(path)
			must.NoError(t, err)
			text += fmt.Sprintf(" size %d time %d sum %x", len(data), stat.Mtim.Nano(), sha256.Sum256(data))
		}
		target, _ := os.Readlink(path)
		files[strings.TrimPrefix(path, dir)] = text + " " + target + " " + attributesOf(t, path)
		return nil
	}))
	return files
}

func attributesOf(t *testing.T, path string) (text string) {
	buffer := make([]byte, 4*kib)
	size, err := unix.Llistxattr(path, buffer)
	must.NoError(t, err)
	for _, name := range slices.Sorted(strings.SplitSeq(string(buffer[:size]), "\x00")) {
		if name == "" || name == "btrfs.compression" {
			continue
		}
		size, err := unix.Lgetxattr(path, name, buffer)
		must.NoError(t, err)
		text += fmt.Sprintf("%s=%x ", name, buffer[:size])
	}
	return text
}

// used returns the bytes of data and metadata in a store, without what btrfs has only set aside for them.
func used(t *testing.T, cfg btrfs.Config) int64 {
	t.Helper()
	usage, err := diskspace.Measure(cfg.Dir)
	must.NoError(t, err)
	return int64(usage.Used)
}

func noise(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

func writeAt(t *testing.T, file *os.File, data []byte, offset int64) {
	t.Helper()
	_, err := file.WriteAt(data, offset)
	must.NoError(t, err)
}

// mapped maps the beginning of a file into memory, or fresh memory if file is nil. O_DIRECT needs its alignment.
func mapped(t *testing.T, file *os.File, size int) []byte {
	t.Helper()
	fd, flags := -1, unix.MAP_ANONYMOUS|unix.MAP_PRIVATE
	if file != nil {
		fd, flags = int(file.Fd()), unix.MAP_SHARED
	}
	memory, err := unix.Mmap(fd, 0, size, unix.PROT_READ|unix.PROT_WRITE, flags)
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, unix.Munmap(memory)) })
	return memory
}

func wantSnapshots(t *testing.T, v *btrfs.Volume, want ...string) {
	t.Helper()
	got, err := v.Snapshots()
	must.NoError(t, err)
	// Unfinished work must be gone too.
	entries, _ := os.ReadDir(v.SnapshotPath(""))
	if !slices.Equal(got, want) || len(entries) != len(want) {
		t.Fatalf("the snapshots are %q among %d entries, want %q", got, len(entries), want)
	}
}
