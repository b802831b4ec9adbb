package attach

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/task"
)

// Lifetime ends streams and goroutines together, and waits for them.
type Lifetime struct {
	logger hclog.Logger
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu     sync.Mutex
	closed bool
	tasks  task.WaitGroup
}

// NewLifetime returns a Lifetime that lasts until Close.
func NewLifetime(logger hclog.Logger) *Lifetime {
	ctx, cancel := context.WithCancelCause(context.Background())
	return &Lifetime{logger: logger, ctx: ctx, cancel: cancel}
}

// Context ends with the lifetime.
func (l *Lifetime) Context() context.Context { return l.ctx }

// Close ends everything and waits until it has ended.
func (l *Lifetime) Close() {
	l.cancel(ErrShutdown())
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.tasks.Wait()
}

// Go runs fn in a goroutine, unless the lifetime is over: then it returns
// false. A panic in fn is logged and does not end the node.
func (l *Lifetime) Go(fn func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.tasks.Go(func() {
		err := task.Protect(func() error {
			fn()
			return nil
		})
		if err != nil {
			l.logger.Error("panic in a task of a stream", "error", err)
		}
	})
	return true
}

// Join adds a stream. Close ends it by calling end, and waits until it has left.
func (l *Lifetime) Join(end context.CancelCauseFunc) (leave func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, ErrShutdown()
	}
	l.tasks.Add(1)
	stop := context.AfterFunc(l.ctx, func() { end(context.Cause(l.ctx)) })
	return func() {
		stop()
		l.tasks.Done()
	}, nil
}

// Bind returns a copy of ctx that also ends with the lifetime. Close does not
// wait for whoever uses it.
func (l *Lifetime) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
