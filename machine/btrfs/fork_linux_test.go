package btrfs_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"waypoint/entrypoint/copytree"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func TestAForkSharesBlocksAndNothingElse(t *testing.T) {
	cfg := btrfstest.New(t)
	store := open(t, cfg)
	p := pairOf(t, store, store, "source")
	wantFile := func(v *btrfs.Volume, name string, want []byte) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(v.LivePath(1), name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s of %s has %.20q (%v)", name, v.Dir(), got, err)
		}
	}
	large := noise(16 << 20)
	p.write("large", large)
	p.write("word", []byte("old"))
	must.NoError(t, p.writer.Snapshot(1, "kept"))
	p.write("word", []byte("unsynced"))
	before := used(t, cfg)

	present, past, plain := store.Volume("present"), store.Volume("past"), store.Volume("plain")
	must.NoError(t, btrfs.Fork(p.writer.LivePath(1), present, 1))
	must.NoError(t, btrfs.Fork(p.writer.SnapshotPath("kept"), past, 1))
	must.NoError(t, plain.MakeLive(1, ""))
	must.NoError(t, copytree.Clone(p.writer.LivePath(1), plain.LivePath(1))) // This is how plain volumes are forked.
	if grown := used(t, cfg) - before; grown > int64(len(large))/2 {
		t.Errorf("three forks take %d bytes", grown)
	}
	// A write that only the fork's snapshot has flushed must still reach the source's copies.
	if changed, err := p.writer.Changed(1, "kept"); err != nil || !changed {
		t.Errorf("the source does not count as changed (%v)", err)
	}
	wantFile(past, "word", []byte("old"))
	must.NoError(t, os.WriteFile(filepath.Join(past.LivePath(1), "word"), []byte("forked"), 0o600))
	must.NoError(t, past.Remove())
	wantFile(p.writer, "word", []byte("unsynced"))
	must.NoError(t, p.writer.Remove())
	wantFile(present, "word", []byte("unsynced"))
	wantFile(present, "large", large)
	wantFile(plain, "large", large)

	err := btrfs.Fork(p.writer.LivePath(1), past, 1)
	if live, _ := past.Live(); !errors.Is(err, fs.ErrNotExist) || live != 0 {
		t.Errorf("the fork of a removed volume has the generation %d (%v)", live, err)
	}
}
