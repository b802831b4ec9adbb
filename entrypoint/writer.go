package entrypoint

import (
	"bytes"
	"os"
	"time"

	"waypoint/internal/terminal"
)

const writerQueue = 64 // messages

// nonblockingWriter writes the entrypoint's own log. It never blocks: what does not
// fit into its queue is dropped.
type nonblockingWriter struct {
	queue  chan []byte
	closed chan struct{}
	done   chan struct{}
}

func newNonblockingWriter(to *os.File) *nonblockingWriter {
	w := &nonblockingWriter{
		queue:  make(chan []byte, writerQueue),
		closed: make(chan struct{}),
		done:   make(chan struct{}),
	}
	go w.run(to)
	return w
}

func (w *nonblockingWriter) run(to *os.File) {
	defer close(w.done)
	if terminal.Is(to) {
		// The child is in the foreground, and our log must not stop us.
		terminal.AllowBackgroundWrites()
	}
	for {
		select {
		case message := <-w.queue:
			_, _ = to.Write(message)
			continue
		case <-w.closed:
		}
		select {
		case message := <-w.queue:
			_, _ = to.Write(message)
		default:
			return
		}
	}
}

// Write queues a copy of p.
func (w *nonblockingWriter) Write(p []byte) (int, error) {
	select {
	case w.queue <- bytes.Clone(p):
	default:
	}
	return len(p), nil
}

// close waits up to limit for the queue to be written. Later messages may be lost.
func (w *nonblockingWriter) close(limit time.Duration) {
	close(w.closed)
	within(limit, func() { <-w.done })
}
