package raftstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// dirSnapshots is where the library keeps snapshots, in folders with their ids as names.
const dirSnapshots = "snapshots"

// Until a snapshot is complete, its folder has the suffix incomplete. The state is in its file fileState.
const (
	incomplete = ".tmp"
	fileState  = "state.bin"
)

// verifiedSnapshots is a snapshot store that reads each new snapshot back from disk. Only then is the
// oldest snapshot removed, and only then does Raft drop the log entries that the new snapshot contains.
type verifiedSnapshots struct {
	*raft.FileSnapshotStore                         // keeps the retained snapshots
	incoming                *raft.FileSnapshotStore // the same directory, with room for one more snapshot
	dir                     string
	verify                  func(io.Reader) error
}

func openSnapshots(dir string, verify func(io.Reader) error, logger hclog.Logger) (raft.SnapshotStore, error) {
	// A crash leaves an incomplete snapshot, which the library would keep for ever.
	leftovers, _ := fs.Glob(os.DirFS(dir), path.Join(dirSnapshots, "*"+incomplete)) // The pattern is valid.
	for _, name := range leftovers {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return nil, fmt.Errorf("remove an incomplete snapshot: %w", err)
		}
	}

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
	draft := filepath.Join(s.dir, sink.ID()+incomplete)
	state, err := os.OpenFile(filepath.Join(draft, fileState), os.O_WRONLY, 0)
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &verifiedSink{SnapshotSink: sink, store: s, draft: draft, state: state}, nil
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
	draft string   // its folder while it is incomplete
	state *os.File // the library's file, opened a second time for discard
	done  bool
	err   error // result of the first Close
}

// Close implements raft.SnapshotSink. After an error there is no such snapshot.
func (s *verifiedSink) Close() error {
	if s.done {
		return s.err
	}
	s.done = true
	if err := s.SnapshotSink.Close(); err != nil {
		s.err = errors.Join(err, s.discard())
		return s.err
	}

	s.err = errors.Join(s.state.Close(), s.store.readBack(s.ID()))
	if s.err == nil {
		s.err = s.store.ReapSnapshots()
	}
	return s.err
}

// Cancel implements raft.SnapshotSink.
func (s *verifiedSink) Cancel() error {
	if s.done {
		return nil
	}
	s.done = true
	return errors.Join(s.SnapshotSink.Cancel(), s.discard())
}

// discard frees the room of a snapshot that has failed. After a failed write, as on a full disk, the library may leave
// the folder, and keeps the file open. Removing that file would free nothing, so discard empties it.
func (s *verifiedSink) discard() error {
	complete := filepath.Join(s.store.dir, s.ID())
	if _, err := os.Stat(complete); err == nil { // Only a later step has failed, and older snapshots may be gone.
		return s.state.Close()
	}
	return errors.Join(s.state.Truncate(0), s.state.Close(), os.RemoveAll(s.draft))
}
