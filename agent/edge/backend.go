package edge

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/internal/task"
)

// An instance that cannot be connected to gets no requests for firstAside, and for twice
// as long after each further failure, up to maxAside.
const (
	firstAside = time.Second
	maxAside   = 16 * time.Second
)

// firstPatience is how long a connection to an instance may take, before the request tries another one. It is
// twice as long after each failure, because a busy machine may need that.
const firstPatience = 2 * time.Second

// maxTurns is how many connections to an instance are made at a time. Each costs a TLS handshake, and if all
// requests of a burst began one, none would be done in time. Those that wait take the first connection that is free.
const maxTurns = 16

// backend is an instance as one edge knows it.
type backend struct {
	id       string
	instance atomic.Pointer[deploymentpb.Instance] // newest row
	requests atomic.Int64                          // in flight
	stopping atomic.Bool                           // it gets no new requests
	trying   atomic.Bool                           // see dialer.tryAgain
	until    atomic.Int64                          // when it may be tried again, in unix nanoseconds; 0: it has not failed
	reached  atomic.Int64                          // when it was last connected to, in unix nanoseconds
	turns    chan struct{}                         // has a value for each connection that is being made
	conns    pool

	mu       sync.Mutex
	failures int // in a row
}

// connected records whether the instance could be connected to.
func (b *backend) connected(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if err == nil {
		b.reached.Store(now.UnixNano())
		b.failures = 0
		b.until.Store(0)
		return
	}
	if b.aside() {
		return // several requests have found the same
	}
	b.until.Store(now.Add(min(firstAside<<b.failures, maxAside)).UnixNano())
	b.failures = min(b.failures+1, 10)
}

var errAside = errors.New("the instance could not be connected to a moment ago")

// aside reports whether the instance has failed and may not be tried again yet.
func (b *backend) aside() bool { return time.Now().Before(time.Unix(0, b.until.Load())) }

// limit returns a context for the next connection. It ends when the instance could not be connected to for too
// long: one that takes other connections is only busy.
func (b *backend) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	b.mu.Lock()
	patience := firstPatience << b.failures
	b.mu.Unlock()
	var check func()
	check = func() {
		if ctx.Err() != nil {
			return
		}
		if left := patience - time.Since(time.Unix(0, b.reached.Load())); left > 0 {
			time.AfterFunc(left, check)
			return
		}
		cancel(context.DeadlineExceeded)
	}
	time.AfterFunc(patience, check)
	return ctx, func() { cancel(nil) }
}

// update takes the instance's newest row. One that has attached again can be connected to
// on another way than before.
func (b *backend) update(row *deploymentpb.Instance) {
	old := b.instance.Swap(row)
	if old.GetChildStarts() != row.GetChildStarts() || old == nil {
		b.conns.keepAlive.Store(int64(firstKeepAlive)) // connections also end when an app does
	}
	if old == nil || old.GetNodeId() == row.GetNodeId() && old.GetGeneration() == row.GetGeneration() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures = 0
	b.until.Store(0)
}

// asideUntil returns when the backend may be tried again; the zero time: it has not failed.
func (b *backend) asideUntil() time.Time {
	if b.stopping.Load() {
		return time.Now().Add(maxAside)
	}
	if until := b.until.Load(); until != 0 {
		return time.Unix(0, until)
	}
	return time.Time{}
}

// tryAgain finds out whether an instance that has failed can be connected to, so that no request
// has to wait for that. Ctx is that of a request.
func (d *dialer) tryAgain(ctx context.Context, b *backend) {
	if !b.trying.CompareAndSwap(false, true) {
		return
	}
	task.Start(func() {
		defer b.trying.Store(false)
		if conn, err := d.dial(context.WithoutCancel(ctx), b, nil); err == nil { // it has recorded the result
			conn.Close()
		}
	}, func(err error) { d.cfg.Logger.Error("cannot try an instance again", "error", err) })
}

// choose returns the backend for a request, nil if none can be used now. Of two random ones
// it takes the one with fewer requests in flight, which spreads load evenly without a view
// of all edges. It returns avoid, or one that has failed, only if there is no other.
func (r *route) choose(now time.Time, avoid *backend) *backend {
	n := len(r.backends)
	if n == 0 {
		return nil
	}
	start := rand.IntN(n)
	a := r.usable(start, now)
	if a == nil || n == 1 {
		return a
	}
	b := r.usable(start+1+rand.IntN(n-1), now)
	if a == avoid || b != avoid && b.requests.Load() < a.requests.Load() {
		return b
	}
	return a
}

// usable returns the first backend from the i-th on that has not failed or, if there is none, that
// may be tried again.
func (r *route) usable(i int, now time.Time) (again *backend) {
	n := len(r.backends)
	for k := range n {
		b := r.backends[(i+k)%n]
		switch until := b.asideUntil(); {
		case until.IsZero():
			return b
		case again == nil && !now.Before(until):
			again = b
		}
	}
	return again
}

// failed returns a backend that may be tried again, nil if there is none.
func (r *route) failed(now time.Time) *backend {
	for _, b := range r.backends {
		if until := b.asideUntil(); !until.IsZero() && !now.Before(until) {
			return b
		}
	}
	return nil
}
