// Package headtail buffers the beginning and the end of a byte stream. If the stream is
// longer than the limit, half of the limit is kept from each end. Offsets count from the
// first byte of the stream, so readers can detect the gap.
package headtail

import "sync"

// Buffer is a bounded copy of a stream. It is safe for concurrent use.
type Buffer struct {
	mu      sync.Mutex
	half    int
	head    []byte // first bytes of the stream, at most half
	tail    []byte // last bytes of the stream, at most 2*half; only the last half counts
	total   uint64 // offset after the last byte
	sealed  bool   // head is complete
	closed  bool
	changed chan struct{}
}

// New returns a buffer that keeps at most limit bytes.
func New(limit int) *Buffer {
	return &Buffer{half: limit / 2, changed: make(chan struct{})}
}

// Write appends p. It never fails and never blocks on a reader. Writes after Close are
// ignored.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.append(p)
	return len(p), nil
}

// WriteAt writes p at offset, ignoring bytes that the buffer already has. Skipped bytes
// become a gap.
func (b *Buffer) WriteAt(p []byte, offset uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	end := offset + uint64(len(p))
	switch {
	case end <= b.total:
		return
	case offset > b.total:
		b.sealed = true
		b.tail = nil
		b.total = offset
	default:
		p = p[b.total-offset:]
	}
	b.append(p)
}

func (b *Buffer) append(p []byte) {
	if b.closed || len(p) == 0 {
		return
	}
	b.total += uint64(len(p))
	if !b.sealed {
		n := min(len(p), b.half-len(b.head))
		b.head = append(b.head, p[:n]...)
		p = p[n:]
		b.sealed = len(b.head) == b.half
	}
	if len(p) >= b.half {
		b.tail = b.tail[:0]
		p = p[len(p)-b.half:]
	}
	b.tail = append(b.tail, p...)
	if len(b.tail) > 2*b.half {
		b.tail = append(b.tail[:0], b.tail[len(b.tail)-b.half:]...)
	}
	b.wake()
}

func (b *Buffer) wake() {
	close(b.changed)
	b.changed = make(chan struct{})
}

// Close marks the end of the stream.
func (b *Buffer) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.closed {
		b.closed = true
		b.wake()
	}
}

// Total returns the length of the stream.
func (b *Buffer) Total() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.total
}

// ReadFrom returns a copy of up to limit buffered bytes at or after offset, and the
// offset of the first one. If there are none, closed reports whether the stream has
// ended, and changed is closed at the next change.
func (b *Buffer) ReadFrom(offset uint64, limit int) (data []byte, at uint64, closed bool, changed <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	from := b.head
	at = offset
	if offset >= uint64(len(b.head)) {
		from = b.keptTail()
		start := b.total - uint64(len(from))
		at = max(offset, start)
		from = from[min(at-start, uint64(len(from))):]
	} else {
		from = from[offset:]
	}
	data = append(data, from[:min(len(from), limit)]...)
	return data, at, b.closed, b.changed
}

func (b *Buffer) keptTail() []byte {
	return b.tail[max(0, len(b.tail)-b.half):]
}

// Bytes returns the whole stream. If the stream is longer than limit or than the buffer, Bytes returns an equal
// number of bytes from each end, and truncated is true.
func (b *Buffer) Bytes(limit int) (data []byte, truncated bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	tail := b.keptTail()
	if b.total == uint64(len(b.head)+len(tail)) && b.total <= uint64(limit) {
		return append(append(data, b.head...), tail...), false
	}
	all := append(append(data, b.head...), tail...)
	half := min(limit/2, len(all)/2)
	return append(all[:half:half], all[len(all)-half:]...), true
}

// Part is a contiguous part of a stream.
type Part struct {
	Offset uint64
	Data   []byte
}

// Split splits the result of Bytes into its parts. total is the length of the stream.
func Split(data []byte, total uint64, truncated bool) []Part {
	if !truncated {
		return []Part{{Data: data}}
	}
	half := len(data) / 2
	tail := data[half:]
	return []Part{{Data: data[:half]}, {Offset: total - uint64(len(tail)), Data: tail}}
}
