package block

import (
	"context"
	"sync"

	"waypoint/api/loghistorypb"
	"waypoint/internal/task"
)

// Sizes in bytes.
const (
	queueBytes  = 16 << 20
	batchBytes  = 1 << 20
	headerBytes = 300
)

// Cost returns about how many bytes of memory a block takes.
func Cost(b *loghistorypb.Block) int { return headerBytes + len(b.GetData()) }

// Queue passes blocks to a consumer that may be slow or hang. It holds 16 MiB, and then drops the oldest.
type Queue struct {
	ready chan struct{}

	mu       sync.Mutex
	blocks   []*loghistorypb.Block
	size     int
	put      uint64        // how many blocks were ever put
	handled  uint64        // how many of them are handled; dropped blocks count with the next batch
	progress chan struct{} // closed when handled grows
}

// NewQueue returns an empty queue.
func NewQueue() *Queue { return &Queue{ready: make(chan struct{}, 1), progress: make(chan struct{})} }

// Put adds blocks without waiting, and returns how many lines it has dropped for them.
func (q *Queue) Put(blocks []*loghistorypb.Block) (dropped uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range blocks {
		q.blocks = append(q.blocks, b)
		q.size += Cost(b)
		q.put++
	}
	for q.size > queueBytes {
		dropped += Lines(q.pop().GetHeader())
	}
	task.Wake(q.ready)
	return dropped
}

func (q *Queue) pop() *loghistorypb.Block {
	b := q.blocks[0]
	q.blocks[0] = nil
	q.blocks = q.blocks[1:]
	q.size -= Cost(b)
	return b
}

// Run calls handle with batches of about 1 MiB at most, until ctx has ended and the queue is empty.
func (q *Queue) Run(ctx context.Context, handle func([]*loghistorypb.Block)) {
	for ended := false; !ended; {
		select {
		case <-q.ready:
		case <-ctx.Done():
			ended = true
		}
		for batch, through := q.take(); len(batch) > 0; batch, through = q.take() {
			handle(batch)
			q.mu.Lock()
			close(q.progress)
			q.handled = through
			q.progress = make(chan struct{})
			q.mu.Unlock()
		}
	}
}

// take removes the next batch from the queue. through is the value of handled once the batch is handled.
func (q *Queue) take() (batch []*loghistorypb.Block, through uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for rest := q.size - batchBytes; len(q.blocks) > 0 && q.size > rest; {
		batch = append(batch, q.pop())
	}
	return batch, q.put - uint64(len(q.blocks))
}

// Wait returns when all blocks that were put before are handled, or ctx ends.
func (q *Queue) Wait(ctx context.Context) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for put := q.put; q.handled < put && ctx.Err() == nil; {
		progress := q.progress
		q.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
		}
		q.mu.Lock()
	}
}
