package drain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"waypoint/api/loghistorypb"
	"waypoint/internal/diskspace"
	"waypoint/internal/logs/block"
	"waypoint/internal/task"
)

const (
	// fileSize is the size in bytes at which the next file is begun, unless an eighth of the limit is less.
	fileSize = 1 << 20
	// keepFree is how many bytes of the disk a buffer leaves to the cluster. On a disk with less free space, a
	// buffer shrinks to two files. On a small disk, that happens only below the disk's floor.
	keepFree = 1 << 30
	// A batch ends with the block that reaches this many lines, or bytes of text. Loki takes bursts of 6 MB.
	batchLines = 2000
	batchBytes = 512 << 10
)

// buffer has the lines that a drain has not sent yet, in numbered files of blocks. One goroutine puts lines in,
// and one takes them out. It never waits for the disk to have them.
type buffer struct {
	dir   string
	limit int64 // bytes
	disk  func() (diskspace.Usage, error)
	added chan struct{}

	waiting, lost atomic.Uint64 // lines

	mu     sync.Mutex
	files  []*bufferFile // oldest first
	offset int64         // where the unsent lines begin in the first file
	tail   *bufferFile   // the file that is appended to, or nil
	number uint64        // the highest number that any file has had
}

type bufferFile struct {
	number uint64
	size   int64
	lines  uint64 // how many lines of the file are not sent yet
}

func (b *buffer) path(f *bufferFile) string {
	return filepath.Join(b.dir, fmt.Sprintf("%019d", f.number))
}

func (b *buffer) positionPath() string { return filepath.Join(b.dir, "position") }

// load finds what the last run has left. If its position is lost, lines are sent again.
func (b *buffer) load() error {
	var sent uint64 // number of the file
	var offset int64
	if text, err := os.ReadFile(b.positionPath()); err == nil {
		_, _ = fmt.Sscanf(string(text), "%d %d\n", &sent, &offset)
	}
	b.number = sent
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(b.dir)
	for _, entry := range entries {
		number, nameErr := strconv.ParseUint(entry.Name(), 10, 64)
		info, statErr := entry.Info()
		if nameErr != nil || statErr != nil {
			continue
		}
		f := &bufferFile{number: number, size: info.Size()}
		var from int64
		if number == sent && len(b.files) == 0 {
			from, b.offset = offset, offset
		}
		if file, err := os.Open(b.path(f)); err == nil {
			block.Walk(file, from, f.size, func(h *loghistorypb.Header, _ int64) bool {
				f.lines += block.Lines(h)
				return true
			})
			_ = file.Close() // it was only read
		}
		b.files = append(b.files, f)
		b.number = max(b.number, number)
		b.waiting.Add(f.lines)
	}
	return err
}

// put adds blocks, and drops the oldest lines that no longer fit.
func (b *buffer) put(blocks []*loghistorypb.Block) error {
	if len(blocks) == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.append(blocks)
	if err != nil {
		b.lost.Add(block.Count(blocks))
	}
	var size int64
	for _, f := range b.files {
		size += f.size
	}
	limit := b.limit
	if disk, err := b.disk(); err == nil {
		limit = min(limit, size+int64(disk.Free)-int64(min(keepFree, disk.Floor())))
	}
	for size > limit && len(b.files) > 2 {
		size -= b.files[1].size
		b.remove(1) // not the first file, whose lines may be on their way
	}
	task.Wake(b.added)
	return err
}

func (b *buffer) append(blocks []*loghistorypb.Block) (err error) {
	var frames []byte
	for i := range blocks { // a frame each, so that a batch can end after any
		if frames, err = block.AppendFrame(frames, blocks[i:i+1]); err != nil {
			return err
		}
	}
	f := b.tail
	if f == nil || f.size >= min(fileSize, b.limit/8) {
		b.number++
		f = &bufferFile{number: b.number}
	}
	if err := errors.Join(os.MkdirAll(b.dir, 0o700), block.AppendFile(b.path(f), frames)); err != nil {
		if f.size == 0 {
			_ = os.Remove(b.path(f))
		}
		b.tail = nil
		return err
	}
	if f != b.tail {
		b.tail = f
		b.files = append(b.files, f)
	}
	f.size += int64(len(frames))
	f.lines += block.Count(blocks)
	b.waiting.Add(block.Count(blocks))
	return nil
}

// remove removes the i-th file. The lines in it that were not sent are lost.
func (b *buffer) remove(i int) {
	f := b.files[i]
	_ = os.Remove(b.path(f)) // if this fails, the next run finds the file
	b.lost.Add(f.lines)
	b.waiting.Add(-f.lines)
	b.files = slices.Delete(b.files, i, i+1)
	if i == 0 {
		b.offset = 0
	}
	if f == b.tail {
		b.tail = nil
	}
}

// batch is the next lines of the first file.
type batch struct {
	lines   []record
	damaged uint64 // lines between them that cannot be read
	end     int64  // offset in the file after the last line
	more    bool   // more lines wait after these
}

// next returns the oldest lines, or nil if there are none. It returns the same lines until done is called.
func (b *buffer) next(scanner *block.Scanner) (*batch, error) {
	b.mu.Lock()
	for len(b.files) > 0 && b.files[0] != b.tail && b.offset >= b.files[0].size {
		b.remove(0)
	}
	if len(b.files) == 0 || b.offset >= b.files[0].size {
		b.mu.Unlock()
		return nil, nil
	}
	f := *b.files[0]
	from := b.offset
	hasMoreFiles := len(b.files) > 1
	b.mu.Unlock()
	out := &batch{end: f.size, more: hasMoreFiles}
	file, err := os.Open(b.path(&f))
	if errors.Is(err, os.ErrNotExist) {
		return out, nil
	} else if err != nil {
		return nil, err
	}
	defer file.Close()
	size := 0
	block.Walk(file, from, f.size, func(h *loghistorypb.Header, offset int64) bool {
		if stored, err := block.Read(file, h, offset); err != nil || scanner.Open(stored) != nil {
			out.damaged += block.Lines(h)
			return true
		}
		size += len(scanner.Texts())
		for scanner.Next() {
			if scanner.Seq-h.GetFirst() >= h.GetSkip() {
				out.lines = append(out.lines, record{
					sequence: h.GetSequence(),
					line:     scanner.Line(),
					text:     strings.ToValidUTF8(string(scanner.Text), "\uFFFD"),
				})
			}
		}
		if size < batchBytes && len(out.lines) < batchLines {
			return true
		}
		out.end = offset + int64(h.GetSize())
		out.more = true
		return false
	})
	return out, nil
}

// done removes the lines of a batch from the buffer. lost is how many of them the target has rejected.
func (b *buffer) done(sent *batch, lost uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.files[0]
	lines := min(uint64(len(sent.lines))+sent.damaged, f.lines)
	b.offset = sent.end
	f.lines -= lines
	if b.offset >= f.size {
		// Lines that are left at the end of the file came after a damaged frame, and cannot be read.
		lost += f.lines
		lines += f.lines
		f.lines = 0
	}
	b.lost.Add(lost + sent.damaged)
	b.waiting.Add(-lines)
	if file, err := os.OpenFile(b.positionPath(), os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		// If the position is not saved, the next run only sends some lines again.
		_, _ = fmt.Fprintf(file, "%19d %19d\n", f.number, b.offset)
		_ = file.Close()
	}
}
