package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"waypoint/internal/atomicfile"
)

const (
	// segmentSize is the size of a segment file on disk, from its first entry on.
	segmentSize = 16 << 20
	// noteEvery is how many entries may be added before segmentList.Reached is updated.
	noteEvery = 4096
)

// segmentLog is a log in segment files, which raft-wal writes and reads. The list
// of segments is stored beside the term and the vote.
type segmentLog struct {
	*wal.WAL
	meta *metaStore
}

// createSegmentLog makes an empty log in dir and removes whatever an interrupted
// attempt left there.
func createSegmentLog(dir string, bolt *raftboltdb.BoltStore) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(filepath.Dir(dir)); err != nil {
		return err
	}
	return writeSegments(bolt, segmentList{})
}

// openSegmentLog checks the newest segment, which raft-wal would shorten where it
// is damaged, and opens the log. The other segments are checked by reading them.
func openSegmentLog(dir string, bolt *raftboltdb.BoltStore, opts Options) (*segmentLog, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err // raft-wal would make an empty directory.
	}
	current, err := readSegments(bolt)
	if err != nil {
		return nil, err
	}
	m := &metaStore{bolt: bolt, guard: opts.Guard, dir: dir, size: cmp.Or(opts.segment, segmentSize), current: current}
	if err := m.recoverTail(); err != nil {
		return nil, err
	}
	w, err := wal.Open(dir,
		wal.WithMetaStore(m),
		wal.WithLogger(opts.Logger.Named("wal")),
		wal.WithSegmentSize(m.size),
		wal.WithSegmentFiler(&filer{Filer: segment.NewFiler(dir, vfs{fs.New()}), guard: opts.Guard}),
	)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	s := &segmentLog{WAL: w, meta: m}
	if err := s.noteEnd(); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return s, nil
}

// StoreLog implements raft.LogStore.
func (s *segmentLog) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (s *segmentLog) StoreLogs(entries []*raft.Log) error {
	if err := s.WAL.StoreLogs(entries); err != nil || len(entries) == 0 {
		return err
	}
	return s.meta.appended(entries[len(entries)-1].Index)
}

// GetLog implements raft.LogStore. Raft-wal would still return entries that
// were deleted from the front of the newest segment.
func (s *segmentLog) GetLog(index uint64, entry *raft.Log) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	if index < first {
		return raft.ErrLogNotFound
	}
	return s.WAL.GetLog(index, entry)
}

// noteEnd stores how far the log has come.
func (s *segmentLog) noteEnd() error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	return s.meta.setReached(last)
}

// Close stores how far the log has come and closes its files.
func (s *segmentLog) Close() error {
	var err error
	if s.meta.guard.err() == nil {
		err = s.noteEnd()
	}
	return errors.Join(err, s.WAL.Close())
}

// file returns the path of the segment that holds, or would hold, an entry.
func (s *segmentLog) file(index uint64) string {
	s.meta.mu.Lock()
	defer s.meta.mu.Unlock()
	name := ""
	for _, info := range s.meta.current.Segments {
		if name == "" || info.BaseIndex <= index {
			name = segment.FileName(info)
		}
	}
	return filepath.Join(s.meta.dir, name)
}

// filer creates segment files. Without it a failure, such as a full disk, would
// only show in the next write, as a segment that is full.
type filer struct {
	*segment.Filer
	guard *Guard
}

// Create implements types.SegmentFiler.
func (f *filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	var made types.SegmentWriter
	err := f.guard.Do("make a segment of the Raft log", func() (err error) {
		made, err = f.Filer.Create(info)
		return err
	})
	return made, err
}

// metaStore is where raft-wal keeps its list of segments.
type metaStore struct {
	bolt  *raftboltdb.BoltStore
	guard *Guard
	dir   string
	size  int // size of new segments, in bytes

	mu      sync.Mutex
	current segmentList
}

// Load implements types.MetaStore.
func (m *metaStore) Load(string) (types.PersistentState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return types.PersistentState{NextSegmentID: m.current.Next, Segments: m.current.Segments}, nil
}

// CommitState implements types.MetaStore. A new segment begins right after the last
// entry that the log has then.
func (m *metaStore) CommitState(state types.PersistentState) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := segmentList{Reached: m.current.Reached, Next: state.NextSegmentID, Segments: state.Segments}
	if tail := next.tail(); tail != nil {
		if old := m.current.tail(); old == nil || old.ID != tail.ID {
			next.Reached = tail.BaseIndex - 1
		}
	}
	return m.write(next)
}

func (m *metaStore) write(next segmentList) error {
	err := m.guard.Do("store the list of the Raft log's segments", func() error { return writeSegments(m.bolt, next) })
	if err == nil {
		m.current = next
	}
	return err
}

// appended records from time to time that the entries up to index are on disk. It always does so
// for the first entries of a segment, so that a missing file is never taken for
// a file that was not written yet.
func (m *metaStore) appended(index uint64) error {
	m.mu.Lock()
	tail := m.current.tail()
	reached := m.current.Reached
	firstInSegment := tail != nil && reached < tail.BaseIndex
	due := index > reached && (firstInSegment || index-reached >= noteEvery)
	m.mu.Unlock()
	if !due {
		return nil
	}
	return m.setReached(index)
}

func (m *metaStore) setReached(index uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index <= m.current.Reached {
		return nil
	}
	next := m.current
	next.Reached = index
	return m.write(next)
}

// GetStable implements types.MetaStore. Nothing is kept there.
func (m *metaStore) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// SetStable implements types.MetaStore. Nothing is kept there.
func (m *metaStore) SetStable([]byte, []byte) error { return errors.ErrUnsupported }

// Close implements types.MetaStore. It does nothing, because Stores.Close closes the file.
func (m *metaStore) Close() error { return nil }

var (
	_ raft.LogStore      = (*segmentLog)(nil)
	_ types.MetaStore    = (*metaStore)(nil)
	_ types.SegmentFiler = (*filer)(nil)
)
