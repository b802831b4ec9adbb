package btrfs_test

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func TestAnImageShrinksAndSurvivesPowerCutsMeanwhile(t *testing.T) {
	t.Parallel()
	if !btrfs.CanRelocate() {
		t.Skip("this test needs a kernel that can move chunks during a send")
	}
	cfg := btrfstest.New(t)
	cfg.Limit = 3584 * mib
	store := open(t, cfg)
	p := pairOf(t, store, open(t, btrfstest.New(t)), "v")
	size := func() int64 {
		info, err := os.Stat(cfg.File)
		must.NoError(t, err)
		return info.Size() / mib
	}
	// Each chunk keeps a little data, so that none becomes free by itself. Btrfs would put extents of up to 8 MiB
	// into chunks of their own.
	for i := range 18 {
		p.shell(fmt.Sprintf("fallocate -l 120M film%d; fallocate -l 9M index%[1]d", i))
		p.shell(fmt.Sprintf("dd if=/dev/urandom of=index%d bs=64k count=1 conv=notrunc,fsync", i))
		store.Grow()
	}
	p.shell("rm film*")
	p.round()
	must.NoError(t, store.AwaitCleaner(t.Context()))
	grown := size()

	// The machine stops in the middle of a step: the file system has shrunk, and its file has not.
	command(t, "btrfs", "filesystem", "resize", "1:-256m", cfg.Dir)
	unmount(t, store, cfg)
	store = open(t, cfg)
	p.writer = store.Volume("v")
	must.NoError(t, store.Shrink(t.Context()))
	// This is afterPowerCut for a large image, whose zeros would take long to pass through the page cache.
	finished := btrfstest.New(t)
	command(t, "dd", "if="+cfg.File, "of="+finished.File, "bs=1M", "iflag=direct", "conv=sparse")
	shrunk := size()
	t.Logf("the image has shrunk from %d to %d MiB", grown, shrunk)
	store.Grow()
	if shrunk > grown-512 || size() != shrunk {
		t.Errorf("the image of %d MiB has shrunk to %d MiB, and then has %d MiB", grown, shrunk, size())
	}
	wantAllocated(t, cfg.File)
	before := p.last
	if sent := p.round(); sent > 64*kib {
		t.Errorf("the round after the shrinking has %d bytes", sent)
	}
	p.shell("fallocate -l 1G film")
	store.Grow()
	if size() <= shrunk {
		t.Error("the image does not grow again")
	}
	unmount(t, store, cfg)
	must.NoError(t, os.Remove(cfg.File))
	command(t, "btrfs", "check", finished.File)
	wantSame(t, p.copy.SnapshotPath(before), open(t, finished).Volume("v").LivePath(1))
}

func TestSnapshotsAreMeasured(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.shell("seq 1500 | xargs touch; echo tiny >tiny; truncate -s 1G hole") // These take more than one search.
	for i, name := range []string{"first", "both", "always"} {
		p.write(name, noise(mib<<i))
	}
	p.shell("cp --reflink first clone")
	p.snapshot()
	p.shell("rm first clone tiny hole")
	p.write("second", noise(8*mib))
	paths := []string{p.writer.SnapshotPath(p.snapshot()), ""}
	paths[1] = p.writer.SnapshotPath(p.last)
	p.shell("rm both second; mv always renamed")

	got, err := btrfs.MeasureSnapshots(t.Context(), paths, p.path(""), p.path("missing"))
	must.NoError(t, err)
	want := []btrfs.Held{{Total: 3 * mib, Exclusive: mib, Last: mib}, {Total: 10 * mib, Exclusive: 8 * mib, Last: 10 * mib}}
	if !slices.Equal(got, want) {
		t.Errorf("the snapshots hold %v, want %v", got, want)
	}
	got, err = btrfs.MeasureSnapshots(t.Context(), paths[:1], p.path(""), paths[1])
	if err != nil || got[0].Total != mib {
		t.Errorf("if the second snapshot stays, the first holds %v: %v", got, err)
	}
}
