package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/test/must"
)

func TestNewestSnapshotIsKnownAlsoAfterARestart(t *testing.T) {
	files, err := raft.NewFileSnapshotStoreWithLogger(t.TempDir(), 2, hclog.NewNullLogger())
	must.NoError(t, err)
	stats, err := newStats(files)
	must.NoError(t, err)
	if got := stats.NewestSnapshot(); got != (SnapshotStat{}) {
		t.Errorf("without a snapshot: %+v", got)
	}
	_, trans := raft.NewInmemTransport("")
	begun := time.Now().Truncate(time.Millisecond)
	sink, err := timedSnapshots{files, stats}.Create(raft.SnapshotVersionMax, 7, 3, raft.Configuration{}, 1, trans)
	must.NoError(t, err)
	for range 2 { // as the library does
		must.NoError(t, sink.Close())
	}
	got := stats.NewestSnapshot()
	if got.Index != 7 || got.At.Before(begun) || got.At.After(time.Now()) {
		t.Errorf("the newest snapshot is %+v, it was taken after %s", got, begun)
	}
	later, err := newStats(files)
	must.NoError(t, err)
	if later.NewestSnapshot() != got {
		t.Errorf("after a restart it is %+v, was %+v", later.NewestSnapshot(), got)
	}
}
