package raftstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// dirSnapshots is where the library keeps snapshots, in folders with their ids as names.
const dirSnapshots = "snapshots"

// verifiedSnapshots is a snapshot store that reads each new snapshot back from disk. Only then is the
// oldest snapshot removed, and only then does Raft drop the log entries that the new snapshot contains.
type verifiedSnapshots struct {
	*raft.FileSnapshotStore                         // keeps the retained snapshots
	incoming                *raft.FileSnapshotStore // the same directory, with room for one more snapshot
	dir                     string
	verify                  func(io.Reader) error
}

func openSnapshots(dir string, verify func(io.Reader) error, logger hclog.Logger) (raft.SnapshotStore, error) {
	kept, err := raft.NewFileSnapshotStoreWithLogger(dir, retained, logger)
	if err != nil || verify == nil {
		return kept, err
	}
	incoming, err := raft.NewFileSnapshotStoreWithLogger(dir, retained+1, logger)
	if err != nil {
		return nil, err
	}
	return &verifiedSnapshots{kept, incoming, filepath.Join(dir, dirSnapshots), verify}, nil
}

// Create implements raft.SnapshotStore.
func (s *verifiedSnapshots) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	configuration raft.Configuration,
	configurationIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.incoming.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &verifiedSink{SnapshotSink: sink, store: s}, nil
}

// readBack reads a snapshot from disk, and removes it if it cannot be restored.
func (s *verifiedSnapshots) readBack(id string) error {
	_, data, err := s.Open(id)
	if err == nil {
		err = errors.Join(s.verify(data), data.Close())
	}
	if err == nil {
		return nil
	}
	return errors.Join(fmt.Errorf("read snapshot %s back: %w", id, err), os.RemoveAll(filepath.Join(s.dir, id)))
}

// verifiedSink is a new snapshot. Its writer and the library both close it.
type verifiedSink struct {
	raft.SnapshotSink
	store *verifiedSnapshots
	done  bool
	err   error // result of the first Close
}

// Close implements raft.SnapshotSink. After an error there is no such snapshot.
func (s *verifiedSink) Close() error {
	if s.done {
		return s.err
	}
	s.done = true
	s.err = s.SnapshotSink.Close()
	if s.err == nil {
		s.err = s.store.readBack(s.ID())
	}
	if s.err == nil {
		s.err = s.store.ReapSnapshots()
	}
	return s.err
}

// Cancel implements raft.SnapshotSink.
func (s *verifiedSink) Cancel() error {
	s.done = true
	return s.SnapshotSink.Cancel()
}
