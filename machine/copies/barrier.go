package copies

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync"

	"waypoint/api/linkpb"
	"waypoint/internal/task"
)

// This file lets a copy store all rounds of a batch or none, whenever their writer is lost.

// barriers has the batches of which some rounds have arrived.
type barriers struct {
	mu   sync.Mutex
	byID map[string]*barrier
}

type barrier struct {
	waiting uint32
	passed  chan struct{}
}

// await returns nil when all rounds of a batch wait here. It returns nil for all of them or for none.
func (all *barriers) await(ctx context.Context, batch *linkpb.Batch) error {
	if batch.GetSize() <= 1 || ctx.Err() != nil {
		return ctx.Err()
	}
	all.mu.Lock()
	b := all.byID[batch.GetId()]
	if b == nil {
		b = &barrier{passed: make(chan struct{})}
		all.byID = replaced(all.byID, batch.GetId(), b)
	}
	b.waiting++
	if b.waiting == batch.GetSize() {
		close(b.passed)
		delete(all.byID, batch.GetId())
	}
	all.mu.Unlock()
	select {
	case <-b.passed:
	case <-ctx.Done():
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if task.IsClosed(b.passed) {
		return nil
	}
	b.waiting--
	if b.waiting == 0 {
		delete(all.byID, batch.GetId())
	}
	return ctx.Err()
}

// hold passes a stream to save, but its last byte only when the whole batch has arrived. From then on, the end of ctx no
// longer stops save.
func (all *barriers) hold(
	ctx context.Context, batch *linkpb.Batch, in io.Reader, save func(context.Context, io.Reader) error,
) error {
	if batch.GetSize() <= 1 {
		return save(ctx, in)
	}
	saving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	detach := context.AfterFunc(ctx, cancel)
	defer detach()
	return save(saving, heldReader{in: bufio.NewReaderSize(in, 64<<10), beforeEnd: func() error {
		detach()
		return all.await(ctx, batch)
	}})
}

// heldReader calls beforeEnd before it returns the last byte.
type heldReader struct {
	in        *bufio.Reader
	beforeEnd func() error
}

func (r heldReader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	ahead, err := r.in.Peek(2)
	if len(ahead) == 1 && errors.Is(err, io.EOF) {
		err = r.beforeEnd()
	}
	if err != nil {
		return 0, err
	}
	return r.in.Read(p[:min(len(p), max(1, r.in.Buffered()-1))])
}
