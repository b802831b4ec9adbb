// Package store keeps the folders that users have sent on a node's disk, until their jobs
// have run. Each is one file, named after the folder's ID: its manifest and then the contents of
// its files. The package must not know other nodes.
package store

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/errs"
	"waypoint/internal/diskspace"
	"waypoint/internal/pace"
	"waypoint/internal/upload"
)

// Config configures a store. Zero values stand for the defaults.
type Config struct {
	Dir string // made if it is missing
	// InUse reports whether a job that has not ended needs a folder.
	InUse  func(id string) bool
	Logger hclog.Logger

	MaxBytes int64         // the size of all folders together; the default is 2 GiB
	KeepFree int64         // bytes that stay free on the disk, for the cluster's log; 512 MiB
	Unused   time.Duration // how long an unused folder is kept; the default is 24 h
	Recent   time.Duration // how long a new folder is kept for its job even without room; default 10 min
}

const (
	maxFolders = 1000
	sweepEvery = time.Hour
	temporary  = "tmp-" // prefix of files that are not complete
)

// Store keeps folders. Its methods may be called at the same time.
type Store struct {
	cfg Config

	mu       sync.Mutex
	reserved int64 // bytes for folders that are being received
}

// Open opens the store, and removes what was not complete when the node stopped.
func Open(cfg Config) (*Store, error) {
	cfg.MaxBytes = cmp.Or(cfg.MaxBytes, 2<<30)
	cfg.KeepFree = cmp.Or(cfg.KeepFree, 512<<20)
	cfg.Unused = cmp.Or(cfg.Unused, 24*time.Hour)
	cfg.Recent = cmp.Or(cfg.Recent, 10*time.Minute)
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, errs.New(errs.Internal, "make the directory of uploads: %w", err)
	}
	left, err := filepath.Glob(filepath.Join(cfg.Dir, temporary+"*"))
	for _, path := range left {
		err = errors.Join(err, os.Remove(path))
	}
	if err != nil {
		return nil, errs.New(errs.Internal, "clean the directory of uploads: %w", err)
	}
	return &Store{cfg: cfg}, nil
}

// Run deletes folders that were not used for long, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	for range pace.Attempts(ctx, sweepEvery) {
		if err := s.makeRoom(0); err != nil {
			s.cfg.Logger.Warn("cannot delete old uploads", "error", err)
		}
	}
	return nil
}

// storedFolder is a folder on disk.
type storedFolder struct {
	id   string
	size int64
	used time.Time
}

// folders returns all folders, those used last first.
func (s *Store) folders() ([]storedFolder, error) {
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return nil, err
	}
	var all []storedFolder
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), temporary) {
			continue
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted in the meantime
		}
		if err != nil {
			return nil, err
		}
		all = append(all, storedFolder{entry.Name(), info.Size(), info.ModTime()})
	}
	slices.SortFunc(all, func(a, b storedFolder) int { return b.used.Compare(a.used) })
	return all, nil
}

// reserve makes room for a folder. The caller calls release when the folder is complete or
// given up.
func (s *Store) reserve(size int64) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.makeRoomLocked(size); err != nil {
		return nil, err
	}
	s.reserved += size
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reserved -= size
	}, nil
}

func (s *Store) makeRoom(size int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.makeRoomLocked(size)
}

// makeRoomLocked deletes folders that have expired, and as many others as necessary.
func (s *Store) makeRoomLocked(size int64) error {
	all, err := s.folders()
	if err != nil {
		return errs.New(errs.Internal, "read the directory of uploads: %w", err)
	}
	free, err := diskspace.Free(s.cfg.Dir)
	if err != nil {
		return errs.New(errs.Internal, "find out how much space is left for uploads: %w", err)
	}
	free -= s.reserved + s.cfg.KeepFree
	total := s.reserved
	for _, stored := range all {
		total += stored.size
	}
	count := len(all)
	full := func() bool { return total+size > s.cfg.MaxBytes || size > free || count >= maxFolders }
	for _, stored := range slices.Backward(all) {
		unused := time.Since(stored.used)
		keep := unused < s.cfg.Recent || unused < s.cfg.Unused && !full()
		if keep || s.cfg.InUse(stored.id) {
			continue
		}
		if err := os.Remove(filepath.Join(s.cfg.Dir, stored.id)); err != nil {
			return errs.New(errs.Internal, "delete an old upload: %w", err)
		}
		total -= stored.size
		free += stored.size
		count--
	}
	if size > 0 && full() {
		return errs.New(errs.Exhausted,
			"the node has no room for the %d MiB of this folder: "+
				"free space on its disk, wait until queued jobs have run, or try again in %s",
			size>>20, s.cfg.Recent)
	}
	return nil
}

// TempFile makes an empty file for something else that is received. The caller removes it, or
// the next start does.
func (s *Store) TempFile() (*os.File, error) { return os.CreateTemp(s.cfg.Dir, temporary) }

// Open opens a folder and notes that it was used. The caller closes it.
func (s *Store) Open(id string) (*Archive, error) {
	if !upload.ValidID(id) {
		return nil, errs.New(errs.Invalid, "%.100q is not the ID of an upload", id)
	}
	path := filepath.Join(s.cfg.Dir, id)
	now := time.Now()
	if err := os.Chtimes(path, now, now); errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.NotFound, "the folder that was sent for this job is gone: run the command again")
	} else if err != nil {
		return nil, errs.New(errs.Internal, "open upload %s: %w", id, err)
	}
	return openArchive(path)
}
