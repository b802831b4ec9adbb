// Package history keeps blocks of log lines on a node's disk for a time and within a size, finds lines in them, and
// copies blocks to another node. It must not know where lines come from or who reads them.
//
// Each app has a folder of segments. Blocks are appended to an open segment as they come, without waiting for the
// disk. A segment that is full or old is sealed: rewritten with its small blocks joined and compressed.
package history

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/loghistorypb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/diskspace"
	"waypoint/internal/logs/block"
)

const (
	// keepFree is how many bytes of the disk the history leaves to images, uploads and Raft. On a disk with less, it
	// grows by at most shortGrowth, and then new lines replace old ones. It shrinks only below the disk's floor.
	keepFree    = 2 << 30
	shortGrowth = 128 << 20
	// A segment is sealed at this size in bytes or age, or at a small part of the limits.
	segmentSize = 4 << 20
	segmentSpan = time.Hour
	diskBlock   = 4 << 10 // bytes that the smallest file takes
	maxReads    = 2       // the limit of concurrent reads, so that searches leave CPU time for other work
)

// Config holds the settings of a store.
type Config struct {
	Dir   string
	Age   time.Duration // lines are kept for so long
	Size  int64         // bytes of all files
	Codec *block.Codec
	Now   func() time.Time
	Disk  func() (diskspace.Usage, error)
}

// Project names a project, and tells it from former ones of that name.
type Project struct {
	Name    string
	Created int64 // Unix nanoseconds
}

// folder identifies the folder of an app.
type folder struct {
	Project
	app, workspace string
}

func folderOf(s *loghistorypb.Sequence) folder {
	ref := s.GetApp()
	return folder{Project{ref.GetProject(), s.GetProjectCreated()}, ref.GetApp(), ref.GetWorkspace()}
}

// path is like "shop@1700000000000000000/web@default".
func (f folder) path() string {
	project := url.QueryEscape(f.Name) + "@" + strconv.FormatInt(f.Created, 10)
	app := url.QueryEscape(f.app) + "@" + url.QueryEscape(f.workspace)
	return filepath.Join(project, app)
}

// Store is the history of one node. Its methods may be called from several goroutines at once.
type Store struct {
	cfg     Config
	writing chan struct{} // holds a value while files are changed
	reading chan struct{}

	// These fields change only while both writing and mu are held, so holding either allows reading them.
	mu       sync.Mutex
	segments map[folder][]*segment // oldest first; the lists are replaced, not changed
	sizes    map[Project]int64
	size     int64
	// shortenedAt is when lines were last deleted or dropped for room on the disk.
	shortenedAt *timestamppb.Timestamp

	// These fields are guarded by writing.
	current   map[folder]*segment // the segment that each folder's blocks are appended to
	ampleSize int64               // the size when the disk last had keepFree
}

// Open returns the store with the files that are in its directory. The error names folders that cannot be listed.
// They are left alone, and the store works all the same.
func Open(cfg Config) (*Store, error) {
	s := &Store{
		cfg:      cfg,
		writing:  make(chan struct{}, 1),
		reading:  make(chan struct{}, maxReads),
		segments: map[folder][]*segment{},
		sizes:    map[Project]int64{},
		current:  map[folder]*segment{},
	}
	dirs, failures := fs.Glob(os.DirFS(cfg.Dir), "*@*/*@*")
	for _, dir := range dirs {
		names := strings.Split(strings.Replace(dir, "/", "@", 1), "@")
		for i := range names {
			names[i], _ = url.QueryUnescape(names[i]) // checked below
		}
		created, _ := strconv.ParseInt(names[1], 10, 64)
		f := folder{Project: Project{Name: names[0], Created: created}, app: names[2], workspace: names[3]}
		if f.path() == dir {
			failures = errors.Join(failures, s.load(f))
		}
	}
	s.ampleSize = s.size
	return s, failures
}

// load adds the segments in a folder. None is appended to again, since its end may be torn.
func (s *Store) load(f folder) error {
	dir := filepath.Join(s.cfg.Dir, f.path())
	entries, err := os.ReadDir(dir)
	var list []*segment
	for _, entry := range entries {
		name, kind, _ := strings.Cut(entry.Name(), ".")
		begun, nameErr := strconv.ParseInt(name, 10, 64)
		info, statErr := entry.Info()
		seg := &segment{dir: dir, begun: begun, sealed: kind == sealedKind}
		alreadySealed := len(list) > 0 && list[len(list)-1].begun == begun
		switch {
		case strings.HasSuffix(kind, ".tmp"), alreadySealed: // sealing was interrupted
			err = errors.Join(err, os.Remove(filepath.Join(dir, entry.Name())))
		case nameErr == nil && statErr == nil && filepath.Base(seg.path()) == entry.Name():
			seg.size.Store(info.Size())
			s.count(f, seg.onDisk())
			list = append(list, seg)
		}
	}
	if len(list) > 0 {
		s.segments[f] = list
	}
	return err
}

// lock waits until no other goroutine changes files, which takes forever on a disk that hangs.
func (s *Store) lock(ctx context.Context) error {
	select {
	case s.writing <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Store) unlock() { <-s.writing }

// Append stores blocks, and removes the oldest lines if it needs room. After an error, lost says how many
// lines it has not stored.
func (s *Store) Append(ctx context.Context, blocks []*loghistorypb.Block) (lost uint64, err error) {
	if err := s.lock(ctx); err != nil {
		return block.Count(blocks), err
	}
	defer s.unlock()
	byFolder := map[folder][]*loghistorypb.Block{}
	size := 0
	for _, b := range blocks {
		f := folderOf(b.GetHeader().GetSequence())
		byFolder[f] = append(byFolder[f], b)
		size += block.Cost(b)
	}
	if err := s.makeRoom(int64(size)); err != nil {
		return block.Count(blocks), err
	}
	for f, blocks := range byFolder {
		if failed := s.append(f, blocks); failed != nil {
			lost += block.Count(blocks)
			err = failed
		}
	}
	return lost, err
}

func (s *Store) append(f folder, blocks []*loghistorypb.Block) error {
	frame, err := block.AppendFrame(nil, blocks)
	if err != nil {
		return err
	}
	if seg := s.current[f]; seg != nil && s.due(seg) {
		_ = s.seal(f, seg) // Maintain tries again
	}
	seg := s.current[f]
	if seg == nil {
		seg = &segment{dir: filepath.Join(s.cfg.Dir, f.path()), begun: s.cfg.Now().UnixNano()}
		if list := s.segments[f]; len(list) > 0 {
			seg.begun = max(seg.begun, list[len(list)-1].begun+1)
		}
		if err := os.MkdirAll(seg.dir, 0o700); err != nil {
			return err
		}
	}
	if err := block.AppendFile(seg.path(), frame); err != nil {
		if s.current[f] == nil {
			_ = os.Remove(seg.path())
		}
		delete(s.current, f)
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current[f] == nil {
		s.current[f] = seg
		s.segments[f] = append(slices.Clip(s.segments[f]), seg)
	}
	before := seg.onDisk()
	seg.size.Add(int64(len(frame)))
	s.count(f, seg.onDisk()-before)
	return nil
}

// span returns how long a segment stays open for appending.
func (s *Store) span() time.Duration { return min(segmentSpan, s.cfg.Age/10) }

// due reports whether an open segment is to be sealed.
func (s *Store) due(seg *segment) bool {
	return seg.size.Load() >= min(segmentSize, s.cfg.Size/16) || s.cfg.Now().Sub(time.Unix(0, seg.begun)) >= s.span()
}

// count adds bytes to the size of a folder's project. The caller holds mu.
func (s *Store) count(f folder, bytes int64) {
	s.size += bytes
	s.sizes[f.Project] += bytes
	if s.sizes[f.Project] == 0 {
		delete(s.sizes, f.Project)
	}
}

// replace puts the segment with in the place of old, and removes the file of old. If with is nil, it only removes
// old.
func (s *Store) replace(f folder, old, with *segment) error {
	s.mu.Lock()
	list := slices.Clone(s.segments[f])
	i := slices.Index(list, old)
	s.count(f, with.onDisk()-old.onDisk())
	list[i] = with
	if with == nil {
		list = slices.Delete(list, i, i+1)
	}
	s.segments[f] = list
	if len(list) == 0 {
		delete(s.segments, f)
	}
	s.mu.Unlock()
	if s.current[f] == old {
		delete(s.current, f)
	}
	if err := os.Remove(old.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(list) == 0 && os.Remove(old.dir) == nil {
		_ = os.Remove(filepath.Dir(old.dir)) // unless the project has other apps
	}
	return nil
}

// makeRoom removes segments until the given number of bytes fits into the size limit and onto the disk. It removes
// the oldest segment of the largest project, so that no project displaces the lines of a smaller one.
func (s *Store) makeRoom(bytes int64) error {
	disk, err := s.cfg.Disk()
	if err != nil {
		return fmt.Errorf("find the free space of the disk: %w", err)
	}
	if disk.Free >= keepFree {
		s.ampleSize = s.size
	}
	room := min(s.ampleSize+shortGrowth, s.size+int64(disk.Free)-int64(disk.Floor()))
	if room < s.cfg.Size && s.size+bytes > max(room, 0) {
		s.mu.Lock()
		s.shortenedAt = timestamppb.New(s.cfg.Now())
		s.mu.Unlock()
	}
	for s.size > 0 && s.size+bytes > min(s.cfg.Size, room) {
		var from folder
		var oldest *segment
		for f, list := range s.segments {
			largerBy := s.sizes[f.Project] - s.sizes[from.Project]
			if oldest == nil || largerBy > 0 || largerBy == 0 && list[0].begun < oldest.begun {
				from, oldest = f, list[0]
			}
		}
		if err := s.replace(from, oldest, nil); err != nil {
			return err
		}
	}
	if bytes > max(room, 0) {
		return errs.New(errs.Exhausted,
			"the disk has less than %s left, which the history leaves to the cluster: free some space",
			amount.Bytes(disk.Floor()))
	}
	return nil
}

// Maintain seals segments, and removes those that are too old, that the disk has no more room for, or whose
// project is among those destroyed. It also frees the memory of indexes that were not used since the last call.
func (s *Store) Maintain(ctx context.Context, destroyed []Project) error {
	if err := s.lock(ctx); err != nil {
		return err
	}
	defer s.unlock()
	err := s.makeRoom(0)
	expired := s.cfg.Now().Add(-s.cfg.Age).Add(-s.span())
	for f, list := range s.segments {
		for _, seg := range list {
			switch {
			case ctx.Err() != nil:
				return err
			case time.Unix(0, seg.begun).Before(expired) || slices.Contains(destroyed, f.Project):
				err = errors.Join(err, s.replace(f, seg, nil))
			case !seg.sealed && (s.current[f] != seg || s.due(seg)):
				err = errors.Join(err, s.seal(f, seg))
			case !seg.used.Swap(false):
				seg.dropIndex()
			}
		}
	}
	return err
}

// Projects lists the projects that have lines.
func (s *Store) Projects() (list []Project) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.sizes {
		list = append(list, p)
	}
	return list
}

// Status returns the size of the history and how far back it goes.
func (s *Store) Status() *clusterpb.LogHistoryStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := &clusterpb.LogHistoryStatus{Bytes: uint64(s.size), ShortenedAt: s.shortenedAt}
	for _, list := range s.segments {
		begun := time.Unix(0, list[0].begun)
		if status.GetOldest() == nil || begun.Before(status.GetOldest().AsTime()) {
			status.Oldest = timestamppb.New(begun)
		}
	}
	return status
}
