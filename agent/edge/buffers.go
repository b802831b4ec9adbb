package edge

import (
	"sync"
	"sync/atomic"
)

// Sizes of the buffers that bodies are copied with, in bytes. A large buffer saves system calls and
// wake-ups, but a slow client keeps it for long, so at most maxLargeBuffers are in use.
const (
	bufferSize      = 32 << 10
	largeBufferSize = 256 << 10
	maxLargeBuffers = 128
)

// buffers are shared by all requests.
type buffers struct {
	small, large sync.Pool
	largeInUse   atomic.Int32
	batches      sync.Pool    // for batchers
	spooled      atomic.Int64 // the bytes that count toward maxSpooled
}

// get returns a buffer for a body of this length. A negative length means that the length is unknown.
func (b *buffers) get(length int64) []byte {
	if length > bufferSize {
		if b.largeInUse.Add(1) <= maxLargeBuffers {
			if buf, ok := b.large.Get().(*[largeBufferSize]byte); ok {
				return buf[:]
			}
			return make([]byte, largeBufferSize)
		}
		b.largeInUse.Add(-1)
	}
	if buf, ok := b.small.Get().(*[bufferSize]byte); ok {
		return buf[:]
	}
	return make([]byte, bufferSize)
}

func (b *buffers) put(buf []byte) {
	if len(buf) == largeBufferSize {
		b.largeInUse.Add(-1)
		b.large.Put((*[largeBufferSize]byte)(buf))
		return
	}
	b.small.Put((*[bufferSize]byte)(buf))
}

// Get implements httputil.BufferPool.
func (x *exchange) Get() []byte { return x.edge.buffers.get(x.length) }

// Put implements httputil.BufferPool.
func (x *exchange) Put(buf []byte) { x.edge.buffers.put(buf) }
