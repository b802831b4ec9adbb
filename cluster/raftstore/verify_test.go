package raftstore

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"waypoint/test/must"
)

// took puts a snapshot of everything up to index into the stores, as one that
// the leader sent.
func took(t *testing.T, s *Stores, index uint64) {
	t.Helper()
	sink := beginSnapshot(t, s, index, "state")
	must.NoError(t, sink.Close())
}

// beginSnapshot writes a snapshot and leaves it open.
func beginSnapshot(t *testing.T, s *Stores, index uint64, content string) raft.SnapshotSink {
	t.Helper()
	_, trans := raft.NewInmemTransport("a")
	sink, err := s.Snapshots.Create(1, index, 1, raft.Configuration{}, 0, trans)
	must.NoError(t, err)
	_, err = sink.Write([]byte(content))
	must.NoError(t, err)
	return sink
}

func add(t *testing.T, s *Stores, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i++ {
		must.NoError(t, s.Log.StoreLog(entry(i)))
	}
}

// addBatch is add with one write for all entries.
func addBatch(t *testing.T, s *Stores, from, to uint64) {
	t.Helper()
	must.NoError(t, s.Log.StoreLogs(batch(from, to)))
}

func drop(t *testing.T, s *Stores, from, to uint64) {
	t.Helper()
	must.NoError(t, s.Log.DeleteRange(from, to))
}

func damageSnapshot(t *testing.T, dir, index string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "snapshots", "1-"+index+"-*", "state.bin"))
	if err != nil || len(files) != 1 {
		t.Fatalf("no snapshot in %s: %v", dir, err)
	}
	must.NoError(t, os.WriteFile(files[0], []byte("stale"), 0o600))
}

// meeting is a case of TestGapBetweenSnapshotAndLogIsRefused: a change to a log of 50
// entries, and the expected text of the error, which is empty if the log opens.
type meeting struct {
	make func(t *testing.T, dir string, s *Stores)
	want string
}

func meetings() map[string]meeting {
	return map[string]meeting{
		"crash after a snapshot was taken": {func(t *testing.T, _ string, s *Stores) { took(t, s, 100) }, ""},
		"and entries since then": {func(t *testing.T, _ string, s *Stores) {
			took(t, s, 100)
			drop(t, s, 1, 50)
			add(t, s, 101, 105)
		}, ""},
		"snapshots are gone": {func(t *testing.T, dir string, s *Stores) {
			took(t, s, 40)
			drop(t, s, 1, 30)
			must.NoError(t, os.RemoveAll(filepath.Join(dir, "snapshots")))
		}, "begins at 31"},
		"damaged snapshot, older one and log will do": {func(t *testing.T, dir string, s *Stores) {
			took(t, s, 20)
			took(t, s, 40)
			damageSnapshot(t, dir, "40")
		}, ""},
		"damaged snapshot of what the log lacks": {func(t *testing.T, dir string, s *Stores) {
			took(t, s, 20)
			took(t, s, 100)
			damageSnapshot(t, dir, "100")
		}, "snapshot of entry 100 is damaged"},
		"gap between snapshot and log": {func(t *testing.T, _ string, s *Stores) {
			took(t, s, 100)
			drop(t, s, 1, 50)
			add(t, s, 102, 105)
		}, "begins at 102"},
	}
}

// holes can only be made where the store has nothing against them.
func holes() map[string]meeting {
	return map[string]meeting{
		"hole behind the snapshot": {func(t *testing.T, _ string, s *Stores) {
			took(t, s, 100)
			add(t, s, 101, 101)
			add(t, s, 103, 105)
		}, "entry 102"},
		"hole without a snapshot": {func(t *testing.T, _ string, s *Stores) { add(t, s, 60, 61) }, "entry 51"},
	}
}

func TestGapBetweenSnapshotAndLogIsRefused(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		cases := meetings()
		if kind == Bolt {
			maps.Copy(cases, holes())
		}
		for name, tt := range cases {
			t.Run(name, func(t *testing.T) {
				dir := written(t, kind)
				s := opened(t, dir)
				tt.make(t, dir, s)
				closed(t, s)
				s, err := open(t, dir)
				if err == nil {
					s.Close()
				}
				if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
			})
		}
	})
}

func TestLogThatEndsBeforeTheSnapshotIsEmptied(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		dir := written(t, kind)
		s := opened(t, dir)
		took(t, s, 100)
		closed(t, s) // as a node that is killed before it empties its log
		s = opened(t, dir)
		if first, last, err := ends(s.Log); first != 0 || last != 0 || err != nil {
			t.Fatalf("the log has entries %d to %d (%v)", first, last, err)
		}
		addBatch(t, s, 101, 105)
		closed(t, s)
		checkReopened(t, dir, 101, 105)
	})
}

func TestLogIsEmptiedByASnapshot(t *testing.T) {
	if !new(Log).IsMonotonic() {
		t.Error("Raft would keep entries from before a newer snapshot")
	}
}
