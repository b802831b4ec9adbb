package consensus

import (
	"context"
	"sync"

	"waypoint/internal/task"
)

// readIndexBatcher lets many readers share one read index. A reader never gets an
// index that was requested before the read began: reads that begin while a request
// is in flight wait for the next request.
type readIndexBatcher struct {
	fetch func(ctx context.Context) (readIndex, error)

	mu     sync.Mutex
	next   *readBatch // the readers that wait for the next request; nil if there are none
	wake   chan struct{}
	closed chan struct{}
}

// readBatch is the readers that get the same answer.
type readBatch struct {
	done chan struct{} // closed when read and err are set
	read readIndex
	err  error
}

func newReadIndexBatcher(fetch func(context.Context) (readIndex, error)) *readIndexBatcher {
	return &readIndexBatcher{fetch: fetch, wake: make(chan struct{}, 1), closed: make(chan struct{})}
}

// get returns a read index that was fetched after the call.
func (b *readIndexBatcher) get(ctx context.Context) (readIndex, error) {
	b.mu.Lock()
	if b.next == nil {
		b.next = &readBatch{done: make(chan struct{})}
		task.Wake(b.wake)
	}
	batch := b.next
	b.mu.Unlock()
	select {
	case <-batch.done:
		return batch.read, batch.err
	case <-ctx.Done():
		return readIndex{}, ctx.Err()
	case <-b.closed:
		return readIndex{}, errShutdown
	}
}

// run fetches read indexes, one at a time, until ctx ends.
func (b *readIndexBatcher) run(ctx context.Context) error {
	defer close(b.closed)
	for {
		select {
		case <-b.wake:
		case <-ctx.Done():
			return nil
		}
		b.mu.Lock()
		batch := b.next
		b.next = nil
		b.mu.Unlock()
		batch.read, batch.err = b.fetch(ctx)
		close(batch.done)
	}
}
