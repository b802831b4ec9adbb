package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"waypoint/internal/atomicfile"
)

// The kinds of store that can hold the log.
const (
	Bolt = "bolt" // raft-boltdb, in the file that also has term and vote
	WAL  = "wal"  // raft-wal, in separate files
	// Default is the kind of a new log.
	Default = WAL
)

// Kinds lists the kinds of log store.
func Kinds() []string { return []string{WAL, Bolt} }

const (
	fileBolt = "raft.db" // term, vote, and the log or the list of its segments
	dirWAL   = "wal"     // the segments
	// keyKind names in fileBolt the kind of store that holds the log.
	keyKind = "LogStore"

	// retained is the number of snapshots that are kept: the newest, and one to fall back on.
	retained = 2
)

// errNotFound is what Raft expects of a stable store for a key that is not there.
var errNotFound = raftboltdb.ErrKeyNotFound

// OtherKindError reports that the log is in a store of another kind than
// requested.
type OtherKindError struct {
	Has, Asked string
}

// Error implements error.
func (e *OtherKindError) Error() string {
	return fmt.Sprintf("the Raft log is kept in %q, not in %q", e.Has, e.Asked)
}

// Options configure Open.
type Options struct {
	Create bool   // make new, empty stores; otherwise the stores must exist
	Kind   string // kind of the log store; default: the existing kind, or Default
	Guard  *Guard
	Logger hclog.Logger
	// Verify reads a new snapshot and returns an error if it could not be restored. If Verify is nil,
	// new snapshots are not read back.
	Verify func(io.Reader) error

	segment int // size of new segments in tests; the default is segmentSize
}

// Stores are the open stores of one node.
type Stores struct {
	Kind      string // kind of the log store
	Log       *Log
	Stable    *Stable
	Snapshots raft.SnapshotStore
	Commands  *Commands

	bolt *raftboltdb.BoltStore
	wal  *segmentLog // nil if the log is in bolt
}

// Open opens the stores in dir. It changes nothing but the end of a log that was being
// written, and a log that a snapshot had replaced. If a file is damaged, the error names
// the file. The error is an OtherKindError if the log is of another kind than requested.
func Open(dir string, opts Options) (*Stores, error) {
	path := filepath.Join(dir, fileBolt)
	_, err := os.Stat(path)
	switch {
	case opts.Create && err == nil:
		return nil, fmt.Errorf("make Raft log: %s exists", path)
	case opts.Create:
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("make Raft log: %w", err)
		}
	case err != nil:
		return nil, fmt.Errorf("open Raft log %s: %w", path, err)
	}
	s, err := openStores(path, filepath.Join(dir, dirWAL), opts)
	if err != nil {
		return nil, err
	}
	if err := s.load(dir, opts); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// openStores opens the log without reading its entries.
func openStores(path, segments string, opts Options) (*Stores, error) {
	bolt, err := openBolt(path)
	if err != nil {
		return nil, fmt.Errorf("open Raft log %s: %w", path, err)
	}
	s := &Stores{bolt: bolt}
	if err := s.openLog(path, segments, opts); err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	return s, nil
}

func (s *Stores) openLog(path, segments string, opts Options) (err error) {
	if opts.Create {
		err = s.create(path, segments, opts)
	} else {
		err = s.identify(path, opts.Kind)
	}
	if err != nil {
		return err
	}
	if s.Kind == Bolt {
		s.Log = &Log{disk: s.bolt, guard: opts.Guard, file: func(uint64) string { return path }}
		return nil
	}
	if s.wal, err = openSegmentLog(segments, s.bolt, opts); err != nil {
		return fmt.Errorf("open Raft log: %w", err)
	}
	s.Log = &Log{disk: s.wal, guard: opts.Guard, file: s.wal.file}
	return nil
}

// create makes an empty log. Its kind is written last and makes the file valid.
func (s *Stores) create(path, segments string, opts Options) error {
	s.Kind = opts.Kind
	s.Kind = cmp.Or(s.Kind, Default)
	if s.Kind == WAL {
		if err := createSegmentLog(segments, s.bolt); err != nil {
			return fmt.Errorf("make Raft log: %w", err)
		}
	}
	if err := s.bolt.Set([]byte(keyKind), []byte(s.Kind)); err != nil {
		return fmt.Errorf("make Raft log %s: %w", path, err)
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

func (s *Stores) identify(path, asked string) error {
	kind, err := value(s.bolt, keyKind)
	if err != nil {
		return fmt.Errorf("open Raft log %s: %w", path, err)
	}
	s.Kind = string(kind)
	switch {
	case s.Kind != Bolt && s.Kind != WAL:
		return fmt.Errorf("open Raft log %s: it is of the unknown kind %q", path, s.Kind)
	case asked != "" && asked != s.Kind:
		return &OtherKindError{Has: s.Kind, Asked: asked}
	}
	return nil
}

// load reads term, vote, snapshots and entries, and verifies them.
func (s *Stores) load(dir string, opts Options) (err error) {
	if s.Stable, err = newStable(s.bolt, opts.Guard); err != nil {
		return fmt.Errorf("open Raft log %s: %w", filepath.Join(dir, fileBolt), err)
	}
	if s.Snapshots, err = openSnapshots(dir, opts.Verify, opts.Logger); err != nil {
		return fmt.Errorf("open Raft snapshots: %w", err)
	}
	if err := recoverLog(s.Log, s.Snapshots); err != nil {
		return fmt.Errorf("open Raft log in %s: %w", dir, err)
	}
	s.Commands = NewCommands(s.Log)
	return nil
}

// Close closes the files.
func (s *Stores) Close() error {
	var err error
	if s.wal != nil {
		err = s.wal.Close()
	}
	return errors.Join(err, s.bolt.Close())
}
