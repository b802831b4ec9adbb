package btrfs_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func findMount(t *testing.T, dir, column string) string {
	output, err := exec.Command("findmnt", "--noheadings", "--output", column, dir).Output()
	must.NoError(t, err)
	return strings.TrimSpace(string(output))
}

func TestMountedStoresGetFlushOnCommitAndKeepTheirOptions(t *testing.T) {
	t.Parallel()
	image := btrfstest.New(t)
	must.NoError(t, open(t, image).Close())
	operators := btrfs.Config{Dir: filepath.Join(image.Dir, "srv", "waypoint")}
	must.NoError(t, os.MkdirAll(operators.Dir, 0o700))
	options := func() []string { return strings.Split(findMount(t, image.Dir, "OPTIONS"), ",") }
	for _, cfg := range []btrfs.Config{image, operators} {
		command(t, "mount", "-o", "remount,noflushoncommit,nosuid,commit=77", image.Dir)
		want := slices.Sorted(slices.Values(append(options(), "flushoncommit")))
		must.NoError(t, open(t, cfg).Close())
		if got := slices.Sorted(slices.Values(options())); !slices.Equal(got, want) {
			t.Errorf("%s has the options %q, want %q", cfg.Dir, got, want)
		}
		must.NoError(t, unix.Setxattr(operators.Dir, defaultACL, aclFor(5), 0))
	}
}

func TestASnapshotNeverHasARenameWithoutItsData(t *testing.T) {
	t.Parallel()
	const files = 8
	store := open(t, btrfstest.New(t))
	p := pairOf(t, store, store, "v")
	text := bytes.Repeat([]byte("key = value\n"), 900)
	for i := range files {
		p.write(fmt.Sprint(i), text)
	}
	var stop atomic.Bool
	var app sync.WaitGroup
	defer app.Wait()
	defer stop.Store(true)
	app.Go(func() {
		for i := 0; !stop.Load(); i++ {
			if os.WriteFile(p.path("draft"), text, 0o600) == nil {
				_ = os.Rename(p.path("draft"), p.path(fmt.Sprint(i%files)))
			}
		}
	})
	for range 60 {
		p.snapshot()
		for i := range files {
			data, err := os.ReadFile(filepath.Join(p.writer.SnapshotPath(p.last), fmt.Sprint(i)))
			must.NoError(t, err)
			if !bytes.Equal(data, text) {
				t.Fatalf("file %d has %d of %d bytes in the snapshot %s", i, len(data), len(text), p.last)
			}
		}
	}
}
