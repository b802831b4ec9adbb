package history

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"waypoint/api/loghistorypb"
	"waypoint/internal/atomicfile"
	"waypoint/internal/logs/block"
)

// The ends of file names. A sealed segment sorts before the open one that it was made from.
const (
	sealedKind = "log"
	openKind   = "open"
)

// segment is a file with blocks of one app.
type segment struct {
	dir    string
	begun  int64 // Unix nanoseconds
	sealed bool
	size   atomic.Int64 // bytes
	used   atomic.Bool  // the index was used since the last Maintain

	mu      sync.Mutex
	index   map[string]*series // by the ID of the sequence; read when it is needed
	indexed int64              // the offset in the file up to which index is complete
}

// series is the blocks of one sequence in a segment.
type series struct {
	segment     *segment
	sequence    *loghistorypb.Sequence
	first, last uint64
	places      []place // only appended to
}

// place is the header of a block, in less memory, and the offset of its data.
type place struct {
	first, last         uint64
	minTime, maxTime    int64
	offset              int64
	size, crc           uint32
	partial, compressed bool
}

func (seg *segment) path() string {
	kind := openKind
	if seg.sealed {
		kind = sealedKind
	}
	return filepath.Join(seg.dir, fmt.Sprintf("%019d.%s", seg.begun, kind))
}

// onDisk returns how many bytes of the disk the segment takes; none if it is nil.
func (seg *segment) onDisk() int64 {
	if seg == nil {
		return 0
	}
	return (seg.size.Load() + diskBlock - 1) / diskBlock * diskBlock
}

// series returns the blocks of the sequence with an ID, or of each sequence for "". It fails with fs.ErrNotExist
// if the segment was sealed or removed before they were read.
func (seg *segment) series(id string) (list []series, err error) {
	seg.used.Store(true)
	seg.mu.Lock()
	defer seg.mu.Unlock()
	if size := seg.size.Load(); seg.indexed < size {
		if err := seg.readIndex(size); err != nil {
			return nil, err
		}
	}
	if id == "" {
		for _, s := range seg.index {
			list = append(list, *s)
		}
	} else if s := seg.index[id]; s != nil {
		list = append(list, *s)
	}
	return list, nil
}

func (seg *segment) readIndex(size int64) error {
	file, err := os.Open(seg.path())
	if err != nil {
		return err
	}
	defer file.Close()
	if seg.index == nil {
		seg.index = map[string]*series{}
	}
	block.Walk(file, seg.indexed, size, func(h *loghistorypb.Header, offset int64) bool {
		s := seg.index[h.GetSequence().GetId()]
		if s == nil {
			s = &series{segment: seg, sequence: h.GetSequence(), first: h.GetFirst()}
			seg.index[h.GetSequence().GetId()] = s
		}
		s.first = min(s.first, h.GetFirst())
		s.last = max(s.last, h.GetLast())
		s.places = append(s.places, place{
			first:      h.GetFirst(),
			last:       h.GetLast(),
			minTime:    h.GetMinTime(),
			maxTime:    h.GetMaxTime(),
			offset:     offset,
			size:       h.GetSize(),
			crc:        h.GetCrc(),
			partial:    h.GetPartial(),
			compressed: h.GetCompressed(),
		})
		return true
	})
	seg.indexed = size
	return nil
}

func (seg *segment) dropIndex() {
	seg.mu.Lock()
	defer seg.mu.Unlock()
	seg.index, seg.indexed = nil, 0
}

// seal replaces an open segment by a sealed segment that has each of its intact lines once.
func (s *Store) seal(f folder, open *segment) error {
	if s.current[f] == open {
		delete(s.current, f)
	}
	data, err := os.ReadFile(open.path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	bySequence := map[string][]*loghistorypb.Block{}
	block.Walk(bytes.NewReader(data), 0, int64(len(data)), func(h *loghistorypb.Header, offset int64) bool {
		b := &loghistorypb.Block{Header: h, Data: data[offset:][:h.GetSize()]}
		if block.Intact(b) {
			id := h.GetSequence().GetId()
			bySequence[id] = append(bySequence[id], b)
		}
		return true
	})
	var blocks []*loghistorypb.Block
	for _, id := range slices.Sorted(maps.Keys(bySequence)) {
		blocks = append(blocks, join(s.cfg.Codec, bySequence[id])...)
	}
	if len(blocks) == 0 {
		return s.replace(f, open, nil)
	}
	sealed := &segment{dir: open.dir, begun: open.begun, sealed: true}
	frame, err := block.AppendFrame(nil, blocks)
	if err == nil {
		err = atomicfile.Write(sealed.path(), frame, 0o600)
	}
	if err != nil {
		return err
	}
	sealed.size.Store(int64(len(frame)))
	return s.replace(f, open, sealed)
}

// join returns the blocks of a sequence in order, with the small blocks joined and compressed. Blocks that are
// compressed already stay as they are.
func join(codec *block.Codec, blocks []*loghistorypb.Block) (joined []*loghistorypb.Block) {
	slices.SortFunc(blocks, func(a, b *loghistorypb.Block) int {
		return cmp.Compare(a.GetHeader().GetFirst(), b.GetHeader().GetFirst())
	})
	packer := block.Packer{Codec: codec, Final: true, Sequence: blocks[0].GetHeader().GetSequence()}
	scanner := block.Scanner{Codec: codec}
	var last uint64
	for _, b := range blocks {
		switch h := b.GetHeader(); {
		case h.GetLast() <= last:
			// Earlier blocks have all of these lines.
		case h.GetCompressed():
			joined = append(joined, packer.Take()...)
			joined = append(joined, b)
			last = h.GetLast()
		case scanner.Open(b) == nil:
			for scanner.Next() {
				if scanner.Seq > last {
					last = scanner.Seq
					packer.Add(&scanner.Entry)
				}
			}
		}
	}
	return append(joined, packer.Take()...)
}
