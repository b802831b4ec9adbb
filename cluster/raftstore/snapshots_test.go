package raftstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"waypoint/test/must"
)

var errUnreadable = errors.New("unreadable")

// readable accepts snapshots of "state".
func readable(r io.Reader) error {
	if data, err := io.ReadAll(r); err != nil || string(data) != "state" {
		return errors.Join(errUnreadable, err)
	}
	return nil
}

func indexes(t *testing.T, s *Stores) (list []uint64) {
	t.Helper()
	found, err := s.Snapshots.List()
	must.NoError(t, err)
	for _, meta := range found {
		list = append(list, meta.Index)
	}
	return list
}

func TestUnreadableSnapshotsReplaceNone(t *testing.T) {
	s, err := Open(written(t, WAL), Options{Guard: guard(t), Logger: hclog.NewNullLogger(), Verify: readable, segment: segmentInTests})
	must.NoError(t, err)
	defer s.Close()
	took(t, s, 10)
	took(t, s, 20)
	for index := uint64(30); index < 35; index++ {
		sink := beginSnapshot(t, s, index, "a row that is too long")
		for range 2 { // the writer, and Raft
			if err := sink.Close(); !errors.Is(err, errUnreadable) {
				t.Errorf("Close = %v", err)
			}
		}
		if err := sink.Cancel(); err != nil {
			t.Error(err)
		}
	}
	if got := indexes(t, s); !slices.Equal(got, []uint64{20, 10}) {
		t.Errorf("the snapshots are of %d", got)
	}
	took(t, s, 40)
	if got := indexes(t, s); !slices.Equal(got, []uint64{40, 20}) {
		t.Errorf("after a readable one the snapshots are of %d", got)
	}
}

func TestAnIncompleteSnapshotIsRemovedAtTheNextStart(t *testing.T) {
	dir := t.TempDir()
	draft := filepath.Join(dir, dirSnapshots, "2-10-1700000000000"+incomplete)
	must.NoError(t, os.MkdirAll(draft, 0o700))
	_, err := openSnapshots(dir, readable, hclog.NewNullLogger())
	must.NoError(t, err)
	if _, err := os.Stat(draft); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("looking for the incomplete snapshot gives %v, want that it does not exist", err)
	}
}
