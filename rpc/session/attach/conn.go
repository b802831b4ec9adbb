package attach

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"waypoint/errs"
)

// helloTimeout is how long a stream may take to send its first message.
const helloTimeout = 10 * time.Second

// Conn is the receiving side of a stream. A node may have thousands of them, so
// each needs no more than the goroutine that calls Recv.
type Conn[Up any] struct {
	stream   receiver[Up]
	end      context.CancelCauseFunc
	opened   time.Time
	lastSeen atomic.Int64 // nanoseconds after opened, so that setting the clock does not affect it
}

type receiver[Up any] interface{ Recv() (*Up, error) }

// NewConn returns a Conn for a stream. Calling end must cancel the stream's
// context with the cause, and interrupt each Send and Recv.
func NewConn[Up any](stream receiver[Up], end context.CancelCauseFunc) Conn[Up] {
	return Conn[Up]{stream: stream, end: end, opened: time.Now()}
}

// End ends the stream with the cause, unless it has ended already.
func (c *Conn[Up]) End(cause error) { c.end(cause) }

// Opened is when the stream was opened, by the local clock.
func (c *Conn[Up]) Opened() time.Time { return c.opened }

// Idle is how long ago the last message came.
func (c *Conn[Up]) Idle() time.Duration {
	return time.Since(c.opened) - time.Duration(c.lastSeen.Load())
}

// Recv returns the next message, or why the stream has ended. ctx must be the
// stream's context.
func (c *Conn[Up]) Recv(ctx context.Context) (*Up, error) {
	up, err := c.stream.Recv()
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	c.lastSeen.Store(int64(time.Since(c.opened)))
	return up, nil
}

// RecvFirst is Recv for the first message, which must come within 10 s.
func (c *Conn[Up]) RecvFirst(ctx context.Context) (*Up, error) {
	timer := time.AfterFunc(helloTimeout, func() {
		c.end(errs.New(errs.Deadline, "attach: no hello within %s", helloTimeout))
	})
	defer timer.Stop()
	return c.Recv(ctx)
}
