package edge

import (
	"net"
	"runtime"
	"sync"
	"time"

	"waypoint/internal/task"
)

// batchSize is how many bytes a batcher collects at most while it is sending as many.
const batchSize = 64 << 10

// batcher sends the frames of an HTTP/2 connection with fewer system calls. Package net/http writes each frame by
// itself, and TLS splits a full frame in two. A batcher takes them at once, and sends in a goroutine of its own whatever
// has come by the time that goroutine runs. It never waits for more, and an idle batcher has no buffer.
type batcher struct {
	conn    net.Conn
	send    func(p []byte) (int, error) // writes to conn, and gives up on a client that reads nothing
	buffers *sync.Pool                  // of *[batchSize]byte
	linger  time.Duration               // how long Close waits for the last bytes
	speed   speed

	mu      sync.Mutex
	changed sync.Cond // is signaled when pending has been taken, and when the sending ends
	pending []byte    // what is to be sent next; nil, or the beginning of a buffer
	sending bool      // the goroutine runs
	blocked bool      // Write waits for room
	err     error     // why nothing more is taken
}

func newBatcher(c *clientConn, buffers *sync.Pool) *batcher {
	b := &batcher{conn: c.Conn, send: c.send, buffers: buffers, linger: c.stall}
	b.changed.L = &b.mu
	return b
}

// Write implements io.Writer. An error of the connection is returned by a later call.
func (b *batcher) Write(p []byte) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for n < len(p) && b.err == nil {
		if len(b.pending) == batchSize {
			b.blocked = true
			b.changed.Wait()
			b.blocked = false
			continue
		}
		if b.pending == nil {
			b.pending = b.newBuffer()
		}
		taken := min(len(p)-n, batchSize-len(b.pending))
		b.pending = append(b.pending, p[n:n+taken]...)
		n += taken
		if !b.sending {
			b.sending = true
			task.Start(b.flush, b.fail)
		}
	}
	return n, b.err
}

func (b *batcher) newBuffer() []byte {
	if buffer, ok := b.buffers.Get().(*[batchSize]byte); ok {
		return buffer[:0]
	}
	return make([]byte, 0, batchSize)
}

// flush sends until nothing is pending.
func (b *batcher) flush() {
	// A new goroutine runs before all others that are ready, and would find only the frame that has started it.
	runtime.Gosched()
	for batch := b.take(); batch != nil; batch = b.take() {
		_, err := b.send(batch)
		b.buffers.Put((*[batchSize]byte)(batch[:batchSize]))
		if err != nil {
			b.fail(err)
			return
		}
		b.speed.add(time.Now(), len(batch))
	}
}

// take returns what is pending. If that is nil, the caller must end.
func (b *batcher) take() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	batch := b.pending
	b.pending = nil
	b.sending = batch != nil
	b.changed.Broadcast()
	return batch
}

// fail ends the connection, because there may be no later Write that would notice the error.
func (b *batcher) fail(err error) {
	b.conn.Close()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	b.sending = false
	b.changed.Broadcast()
}

// Close sends what is pending, and closes the connection. Like that of any connection, it interrupts a Write that
// waits.
func (b *batcher) Close() error {
	giveUp := time.AfterFunc(b.linger, func() { b.conn.Close() })
	defer giveUp.Stop()
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.sending && !b.blocked {
		b.changed.Wait()
	}
	return b.conn.Close()
}
