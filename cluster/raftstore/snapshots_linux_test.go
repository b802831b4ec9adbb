package raftstore

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/internal/need"
	"waypoint/test/must"
)

func TestASnapshotThatFillsTheDiskGivesItsRoomBack(t *testing.T) {
	need.Root(t)
	const size = 1 << 20
	dir := t.TempDir()
	must.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { must.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	store, err := openSnapshots(dir, readable, hclog.NewNullLogger())
	must.NoError(t, err)

	for name, end := range map[string]func(raft.SnapshotSink) error{"Cancel": raft.SnapshotSink.Cancel, "Close": raft.SnapshotSink.Close} {
		_, transport := raft.NewInmemTransport("a")
		sink, err := store.Create(1, 10, 1, raft.Configuration{}, 0, transport)
		must.NoError(t, err)
		if _, err := sink.Write(make([]byte, 2*size)); err == nil || end(sink) == nil {
			t.Fatalf("%s has succeeded, want a full disk", name)
		}

		var disk syscall.Statfs_t
		must.NoError(t, syscall.Statfs(dir, &disk))
		left, err := os.ReadDir(filepath.Join(dir, dirSnapshots))
		if disk.Bfree != disk.Blocks || len(left) > 0 || err != nil {
			t.Errorf("after %s, %d of %d blocks are free, beside %v, %v; want all", name, disk.Bfree, disk.Blocks, left, err)
		}
	}
}
