// Package btrfs keeps the files of volumes in a btrfs file system, the store. It takes snapshots of them, and turns the
// difference between two snapshots into a stream and back. It must not know the cluster, nor who may write.
//
// A store has this layout, in which each line but the first two is a subvolume:
//
//	volumes/                    only root may enter it
//	  ID/
//	    live-GENERATION         the files that apps write
//	    aside-GENERATION-TIME   what was once live
//	    snapshots/              all that "btrfs receive" can reach
//	      NAME
//
// Unfinished work has a name that begins with a dot, and Open removes it. The working copy of a volume that receives
// snapshots is such work too.
//
// A snapshot costs a commit, which writes far more than a small stream has. So Volume.Append only adds such a stream to a
// log, which is a directory beside the image or in volumes/, and belongs to the store. The log is applied every 15
// seconds, before a snapshot's files are needed, and by Open and Close.
//
// A store's file shrinks about a minute after it has become a quarter, and at least 1 GiB, larger than its volumes
// need with their spare room, which is 1.5 to 4.5 GiB beyond the chunks that btrfs has allocated. Apps keep running,
// and a power cut does no harm. If the file has to grow again within 25 hours, as for a nightly export, it then waits
// until the room has been unused for that long, or for an hour if the disk is nearly full. Before Linux 6.1, no data
// is moved for this, so the file loses only its unused end.
//
// # Tests with fsx and fsstress
//
// "make faults" and "make test-kernel" take rounds while fsx and fsstress write to a volume. Each round must arrive
// unchanged in a second store, also through its log, and in a plain directory to which its stream is applied. fsx makes
// buffered, mapped and direct writes, and holes; fsstress adds clones, renames, links and extended attributes.
// test/exercisers/setup builds both from Debian's sources.
//
//	go test -v -tags=faults -timeout=1h -run=UnderFs ./machine/btrfs -exercising=20m
//
// A failed round prints its seed, and a directory with its stream, its parent and the trees that differ. Under QEMU,
// that directory is lost. -seed repeats the calls of the programs, but not the instants of the snapshots.
//
// Whether rounds stay quick while a database ages shows only in a long run:
//
//	go test -v -tags=faults -timeout=0 -run=RoundsStayQuick ./machine/btrfs -writing=1h
package btrfs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// unfinishedPrefix begins the names of unfinished work. It is more than a dot, because the operator's directory may
// have had a directory "volumes" before, whose hidden files are not ours to remove.
const unfinishedPrefix = ".unfinished-"

// Config says where a store is.
type Config struct {
	// Dir is a directory on btrfs that the operator names, or the mount point of File.
	Dir string
	// File is the image that has the file system. It is empty if Dir is on the operator's btrfs.
	File string
	// Limit is the size in bytes up to which File grows for files. With 0, only the host's disk limits it.
	Limit  uint64
	Logger hclog.Logger

	// OnHang may be nil. During Open and Run, it is called when the store begins and ceases to hang. It must not block.
	OnHang func(isHung bool)
	// HangLimit is how long the store's disks may do nothing while a write waits. With 0, it is 30 seconds.
	HangLimit time.Duration
	// ApplyInterval is the time between two applications of the log while it has entries. With 0, it is 15 seconds.
	ApplyInterval time.Duration
}

func (c Config) volumes() string { return filepath.Join(c.Dir, "volumes") }

// Store is an open store. Its methods are safe for concurrent use.
type Store struct {
	cfg   Config
	top   *os.File // the directory of the volumes
	image *image   // nil on the operator's btrfs

	receiver string // the path of the program btrfs
	// punchesHoles is false if the program is too old for the command that makes a hole.
	punchesHoles bool
	// maxHeld is the constant of that name, except in tests.
	maxHeld uint64
	// flushesOne says whether flushSubvolume works with this kernel.
	flushesOne bool
	// openedIn is the last transaction before the store was opened.
	openedIn uint64
	// flushError says why the file system could not get the option flushoncommit.
	flushError error

	// tearsWrites is the function of that name, except in tests.
	tearsWrites func(dir string) bool
	torn        tornFiles

	watchdog      watchdog
	workingCopies workingCopies
	phases        phases
	cleaner       *cleaner
	log           *storeLog

	mu        sync.Mutex
	growError error
}

// Exists reports whether a store was made before.
func Exists(cfg Config) bool {
	path := cfg.File
	if path == "" {
		path = cfg.volumes()
	}
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// Open makes and mounts the store if that is needed, or takes over its mount. It removes what interrupted work has
// left. Only one Store at a time may use a directory.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.OnHang == nil {
		cfg.OnHang = func(bool) {}
	}
	s := &Store{cfg: cfg, maxHeld: maxHeld, tearsWrites: tearsWrites}
	s.cleaner = newCleaner(s)
	s.torn = tornFiles{sentUpTo: map[uuid]uint64{}, since: map[fileID]uint64{}}
	s.workingCopies.byID = map[string]*workingCopy{}
	s.watchdog.alarm = make(chan struct{}, 1)
	if err := s.supervise(ctx, func() error { return s.open(ctx) }); err != nil {
		return nil, errors.Join(fmt.Errorf("open the volume storage in %s: %w", cfg.Dir, err), s.Close())
	}
	return s, nil
}

func (s *Store) open(ctx context.Context) (err error) {
	if err := Supported(); err != nil {
		return err
	}
	s.receiver, s.punchesHoles, err = findReceiver(ctx)
	if err != nil {
		return err
	}
	if s.cfg.File == "" {
		err = checkOperatorsDir(s.cfg)
	} else {
		s.image, err = openImage(ctx, s.cfg)
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.cfg.volumes(), 0o700); err != nil {
		return err
	}
	s.top, err = os.Open(s.cfg.volumes())
	if err != nil {
		return err
	}
	disks, err := disksOf(s.top)
	if err != nil {
		return err
	}
	s.watchdog.disks.Store(&disks)
	s.grow()
	if err := s.removeUnfinished(); err != nil {
		return err
	}
	s.flushesOne = s.canFlushOne()
	if !isReadOnly(s.top) {
		s.flushError = flushOnCommit(s.cfg)
	}
	if err := openLog(s); err != nil {
		return err
	}
	s.openedIn, err = commit(s.top)
	return err
}

// removeUnfinished removes half-received rounds and the like.
func (s *Store) removeUnfinished() error {
	ids, err := s.Volumes()
	if err != nil {
		return err
	}
	dirs := []string{s.cfg.volumes()}
	for _, id := range ids {
		dirs = append(dirs, s.Volume(id).Dir(), s.Volume(id).snapshots())
	}
	for _, dir := range dirs {
		names, err := namesIn(dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			if !strings.HasPrefix(name, unfinishedPrefix) {
				continue
			}
			if err := s.remove(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Close applies the log, which release 0.4 would ignore, and closes the store's files. Run must have returned. The store
// stays mounted, so apps can go on.
func (s *Store) Close() error {
	var err error
	if s.log != nil {
		err = s.log.apply(allEntries)
		err = errors.Join(err, s.log.Close())
	}
	if s.top != nil {
		err = errors.Join(err, s.top.Close())
	}
	if s.image != nil {
		err = errors.Join(err, s.image.close())
	}
	return err
}

// Volumes returns the IDs of the volumes that have files in the store, sorted.
func (s *Store) Volumes() ([]string, error) { return finishedIn(s.cfg.volumes()) }

// Volume returns the volume with an ID, which need not exist. It touches nothing.
func (s *Store) Volume(id string) *Volume { return &Volume{store: s, id: id} }

// namesIn lists the directories in a directory, in order. A directory that is missing is empty.
func namesIn(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, entry := range entries {
		if entry.IsDir() {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

// finishedIn lists a directory without unfinished work.
func finishedIn(dir string) ([]string, error) {
	names, err := namesIn(dir)
	return slices.DeleteFunc(names, isUnfinished), err
}

func isUnfinished(name string) bool { return strings.HasPrefix(name, ".") }

// unfinishedName returns a new name for unfinished work.
func unfinishedName() string { return unfinishedPrefix + rand.Text() }
