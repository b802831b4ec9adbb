package edge

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/internal/task"
)

// An instance that cannot be connected to gets no requests for firstBackoff, and for twice
// as long after each further failure, up to maxBackoff.
const (
	firstBackoff = time.Second
	maxBackoff   = 16 * time.Second
)

// firstDialTimeout is how long connecting to an instance may take before the request tries another instance.
// The timeout doubles after each failure, because a busy machine may need more time.
const firstDialTimeout = 2 * time.Second

// dialCheckInterval is how often a connection that takes long is checked for a lost machine.
const dialCheckInterval = 500 * time.Millisecond

// maxDials is how many connections to an instance are made at a time. Each costs a TLS handshake, and if all
// requests of a burst began a handshake, none would be done in time. The requests that wait take the first
// connection that becomes free.
const maxDials = 16

// backend is a port of an instance as one edge knows it. Each port has its own connections and its own failures.
type backend struct {
	id           string                                // the key in Edge.backends
	port         uint32                                // one of the app's extra ports, or 0
	instance     atomic.Pointer[deploymentpb.Instance] // the newest row of the instance
	conns        pool
	open         connSet
	responseTime responseTime
	silence      silence

	requests  atomic.Int64  // the number of requests in flight
	streams   atomic.Int64  // how many of those may never end by themselves
	tcp       atomic.Int64  // how many of the streams are connections to published ports
	answered  atomic.Int64  // the requests that the app has answered in full, and that wait for copies
	stopping  atomic.Bool   // the instance gets no new requests
	nearby    atomic.Bool   // the newest connection to the instance has needed no tunnel
	trying    atomic.Bool   // dialer.tryAgain is running
	retryAt   atomic.Int64  // when the instance may be tried again, in Unix nanoseconds; 0 if it has not failed
	reachedAt atomic.Int64  // when the instance was last connected to, in Unix nanoseconds
	dials     chan struct{} // a semaphore: it holds a value for each connection that is being made

	mu       sync.Mutex
	failures int // failed dials in a row
}

// recordDial records whether the instance could be connected to.
func (b *backend) recordDial(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if err == nil {
		b.reachedAt.Store(now.UnixNano())
		b.failures = 0
		b.retryAt.Store(0)
		return
	}
	if b.backingOff() {
		return // Another request has already recorded this outage.
	}
	backoff := min(firstBackoff<<b.failures, maxBackoff)
	b.retryAt.Store(now.Add(backoff).UnixNano())
	b.failures = min(b.failures+1, 10)
}

var errBackingOff = errors.New("the instance could not be connected to a moment ago")

// backingOff reports whether the instance has failed and may not be tried again yet.
func (b *backend) backingOff() bool { return time.Now().Before(time.Unix(0, b.retryAt.Load())) }

// dialContext returns a context for the next connection. The context ends when no connection at all to the
// instance has succeeded for the dial timeout. An instance that accepts other connections is only busy.
// The context ends sooner if isLost says so, since the timeout has grown by the time that a replacement runs.
func (b *backend) dialContext(ctx context.Context, isLost func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	b.mu.Lock()
	timeout := firstDialTimeout << b.failures
	b.mu.Unlock()
	began := time.Now()
	var check func()
	check = func() {
		if ctx.Err() != nil {
			return
		}
		sinceReached := min(time.Since(began), time.Since(time.Unix(0, b.reachedAt.Load())))
		if left := timeout - sinceReached; left > 0 && !isLost() {
			time.AfterFunc(min(left, dialCheckInterval), check)
			return
		}
		cancel(context.DeadlineExceeded)
	}
	time.AfterFunc(dialCheckInterval, check)
	return ctx, func() { cancel(nil) }
}

// update takes the instance's newest row. It forgets the failures of an instance that has attached again,
// because connections to it may now take another path.
func (b *backend) update(row *deploymentpb.Instance) {
	old := b.instance.Swap(row)
	if old == nil || old.GetChildStarts() != row.GetChildStarts() {
		// The end of the previous process has closed connections too, which says nothing about the app's timeout.
		b.conns.keepAlive.Store(int64(firstKeepAlive))
		b.silence.forget()
	}
	sameAttachment := old.GetNodeId() == row.GetNodeId() && old.GetGeneration() == row.GetGeneration()
	if old == nil || sameAttachment {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures = 0
	b.retryAt.Store(0)
}

// retryTime returns when the backend may be tried again, or the zero time if it has not failed.
func (b *backend) retryTime() time.Time {
	if b.stopping.Load() {
		return time.Now().Add(maxBackoff)
	}
	if at := b.retryAt.Load(); at != 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

// tryAgain finds out in the background whether an instance that has failed can be connected to again, so that
// no request has to wait for the attempt. The attempt outlives ctx, which is the context of a request.
func (d *dialer) tryAgain(ctx context.Context, b *backend) {
	if !b.trying.CompareAndSwap(false, true) {
		return
	}
	task.Start(func() {
		defer b.trying.Store(false)
		// Only the result matters, and dial has recorded it.
		if conn, err := d.dial(context.WithoutCancel(ctx), b, nil); err == nil {
			conn.Close()
		}
	}, func(err error) { d.cfg.Logger.Error("cannot try an instance again", "error", err) })
}

// choose returns the backend for a request, or nil if no backend can be used now. Of two random backends
// it takes the one with fewer requests in flight, which spreads load evenly without a view of all
// edges. It returns avoid, or a backend that has failed, only if it finds no other backend.
func (r *route) choose(now time.Time, avoid *backend) *backend {
	n := len(r.backends)
	if n == 0 {
		return nil
	}
	start := rand.IntN(n)
	first := r.usable(start, now)
	if first == nil || n == 1 {
		return first
	}
	second := r.usable(start+1+rand.IntN(n-1), now)
	if first == avoid {
		return second
	}
	if second != avoid && second.requests.Load() < first.requests.Load() {
		return second
	}
	return first
}

// usable returns the first backend that has not failed and answers, searching from the index start. Without one, it
// returns the first that is only silent, or else the first that may be tried again, or nil.
func (r *route) usable(start int, now time.Time) *backend {
	var silent, retry *backend
	n := len(r.backends)
	for i := range n {
		b := r.backends[(start+i)%n]
		retryAt := b.retryTime()
		switch {
		case retryAt.IsZero() && !b.isSilent(now):
			return b
		case retryAt.IsZero():
			silent = cmp.Or(silent, b)
		case !now.Before(retryAt):
			retry = cmp.Or(retry, b)
		}
	}
	return cmp.Or(silent, retry)
}

// dueForRetry returns a backend that has failed and may be tried again, or nil if there is none.
func (r *route) dueForRetry(now time.Time) *backend {
	for _, b := range r.backends {
		retryAt := b.retryTime()
		if !retryAt.IsZero() && !now.Before(retryAt) {
			return b
		}
	}
	return nil
}
