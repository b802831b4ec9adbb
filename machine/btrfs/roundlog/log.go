// Package roundlog is the write-ahead log of a store. It keeps small streams durable until they have been applied. It
// must not know what a stream means, nor which records are still needed after a restart.
//
// The log is a directory of segments. A segment is filled with zeros once and then overwritten in place, so that an
// append changes no metadata of the file system and takes one flush. It is used again when all of its entries have been
// released. Nothing is ever erased, so Open also returns released entries, which the caller knows by their sequence.
package roundlog

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"waypoint/internal/atomicfile"
)

const (
	// segmentSize is the size in bytes of a new segment. Its last frame can make it longer.
	segmentSize = 2 << 20
	// segmentSuffix follows the salt in the name of a segment, and has the version of the format.
	segmentSuffix = ".v1"
)

// Record describes a stream.
type Record struct {
	// Volume and Name say which snapshot the stream makes.
	Volume, Name string
	// Identity and Parent are the UUIDs by which the stream calls that snapshot and its parent.
	Identity, Parent [16]byte
	// Room is how many bytes the stream may take in the store.
	Room uint64
	// Deleted has the snapshots of the volume that were deleted since its last record.
	Deleted []string
}

// Entry is a record that is in the log.
type Entry struct {
	Record
	// Sequence is higher for later appends. The entries of one append have the same.
	Sequence uint64

	segment      *segment
	offset, size int64 // of the stream
}

// Stream reads the entry's stream, until the entry is released.
func (e *Entry) Stream() *io.SectionReader {
	return io.NewSectionReader(e.segment.file, e.offset, e.size)
}

type segment struct {
	file    *os.File
	salt    string
	entries int // how many have not been released; guarded by Log.mu
}

// Log is an open log. Its methods are safe for concurrent use.
type Log struct {
	dir string

	// writing is held while a frame is written. It guards the next two fields.
	writing sync.Mutex
	active  *segment // nil if the next frame begins a segment
	offset  int64    // of the next frame

	mu       sync.Mutex
	segments []*segment
	sequence uint64 // of the last frame
	queued   *frame // takes the records that arrive while another frame is written; it may be nil
	batches  map[string]*batch
	held     Held
}

// Held adds up the entries that have not been released.
type Held struct {
	// Bytes is the size of their streams, and Room the sum of Record.Room.
	Bytes, Room uint64
}

// Open returns the log in a directory, which may be missing, and its entries by sequence. It leaves out each append
// that is not whole.
func Open(dir string) (*Log, []*Entry, error) {
	l := &Log{dir: dir, batches: map[string]*batch{}}
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("open the log: %w", err)
	}
	var entries []*Entry
	for _, file := range files {
		salt, isSegment := strings.CutSuffix(file.Name(), segmentSuffix)
		if !isSegment {
			continue
		}
		found, err := l.load(salt)
		if err != nil {
			for _, s := range l.segments {
				err = errors.Join(err, s.file.Close())
			}
			return nil, nil, fmt.Errorf("open the log: %w", err)
		}
		entries = append(entries, found...)
	}
	slices.SortStableFunc(entries, func(a, b *Entry) int { return cmp.Compare(a.Sequence, b.Sequence) })
	return l, entries, nil
}

func (l *Log) load(salt string) ([]*Entry, error) {
	file, err := os.OpenFile(filepath.Join(l.dir, salt+segmentSuffix), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	s := &segment{file: file, salt: salt}
	l.segments = append(l.segments, s)
	// The last process may have ended between a write and its flush.
	if err := syncData(file); err != nil {
		return nil, err
	}
	data, err := io.ReadAll(file)
	if err != nil {
		return nil, err
	}
	entries := decodeSegment(salt, data)
	for _, e := range entries {
		l.Advance(e.Sequence)
	}
	l.hold(s, entries)
	return entries, nil
}

// Sequence returns a number that no entry so far exceeds, and that all later entries do.
func (l *Log) Sequence() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sequence
}

// Advance gives all later entries a higher sequence than one that the caller knows from an earlier run.
func (l *Log) Advance(sequence uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sequence = max(l.sequence, sequence)
}

// Held says how much the log holds.
func (l *Log) Held() Held {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.held
}

func (l *Log) hold(s *segment, entries []*Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		e.segment = s
		s.entries++
		l.held.Bytes += uint64(e.size)
		l.held.Room += e.Room
	}
}

// Release lets the log overwrite entries. Each may be released once.
func (l *Log) Release(entries ...*Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		e.segment.entries--
		l.held.Bytes -= uint64(e.size)
		l.held.Room -= e.Room
	}
}

// Close removes the segments whose entries have all been released, and the directory with the last one. No other call
// may be under way.
func (l *Log) Close() (err error) {
	for _, s := range l.segments {
		err = errors.Join(err, s.file.Close())
		if s.entries == 0 {
			err = errors.Join(err, os.Remove(s.file.Name()))
		}
	}
	l.segments = nil
	_ = os.Remove(l.dir) // This fails unless the directory is empty.
	return err
}

// write makes a frame durable. The caller holds writing.
func (l *Log) write(f *frame) error {
	if l.active == nil || l.offset >= segmentSize {
		next, err := l.freeSegment()
		if err != nil {
			return err
		}
		l.active = next
		l.offset = 0
	}
	l.mu.Lock()
	l.sequence++
	sequence := l.sequence
	l.mu.Unlock()
	encoded := f.encode(l.active.salt, sequence, l.offset)
	_, err := l.active.file.WriteAt(encoded, l.offset)
	if err == nil {
		err = syncData(l.active.file)
	}
	if err != nil {
		l.active = nil
		return err
	}
	l.offset += int64(len(encoded))
	l.hold(l.active, f.entries)
	return nil
}

// freeSegment returns a segment without entries. The caller holds writing.
func (l *Log) freeSegment() (*segment, error) {
	l.mu.Lock()
	i := slices.IndexFunc(l.segments, func(s *segment) bool { return s.entries == 0 })
	l.mu.Unlock()
	if i >= 0 {
		return l.segments[i], nil
	}
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return nil, err
	}
	salt := rand.Text()
	file, err := os.OpenFile(filepath.Join(l.dir, salt+segmentSuffix), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = file.Write(make([]byte, segmentSize))
	err = errors.Join(err, file.Sync(), atomicfile.SyncDir(l.dir), atomicfile.SyncDir(filepath.Dir(l.dir)))
	if err != nil {
		return nil, errors.Join(err, file.Close(), os.Remove(file.Name()))
	}
	s := &segment{file: file, salt: salt}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments = append(l.segments, s)
	return s, nil
}
