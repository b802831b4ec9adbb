package btrfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func TestAScratchStoreLeavesOnlyWhatWasThere(t *testing.T) {
	disk := btrfstest.New(t)
	outer, err := btrfs.Open(t.Context(), disk)
	must.NoError(t, err)
	defer outer.Close()
	own, plain := filepath.Join(disk.Dir, "own"), t.TempDir()
	for dir, cfg := range map[string]btrfs.Config{
		own:   {Dir: own},
		plain: {Dir: filepath.Join(plain, "store"), File: filepath.Join(plain, "store.img")},
	} {
		must.NoError(t, os.MkdirAll(filepath.Join(dir, "kept"), 0o700))
		store, err := btrfs.OpenScratch(t.Context(), cfg)
		must.NoError(t, err)
		v := store.Volume("v")
		must.NoError(t, v.MakeLive(1, ""))
		must.NoError(t, os.WriteFile(filepath.Join(v.LivePath(1), "file"), []byte("text"), 0o600))
		must.NoError(t, v.Snapshot(1, "round"))
		must.NoError(t, store.Close())
		must.NoError(t, btrfs.RemoveScratch(cfg))
		if left, err := os.ReadDir(dir); len(left) != 1 || left[0].Name() != "kept" {
			t.Errorf("%s has %v, %v", dir, left, err)
		}
	}
}
