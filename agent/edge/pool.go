package edge

import (
	"container/list"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"waypoint/internal/task"
)

// An app closes idle connections after a time of its own. A request that is sent at that
// moment fails, and may not be sent again unless it is idempotent (golang.org/issue/51202).
// So the edge closes idle connections first: after firstKeepAlive, which is less than the usual 5 s, or
// after keepAliveShare percent of the time after which the app was seen to close a connection.
// No fixed time does as well. A long time loses requests to apps that close sooner, and with
// a short time most requests to a quiet app wait for a new connection.
const (
	firstKeepAlive = 4 * time.Second
	// minKeepAlive is the shortest time that is learned, because connections also end when an app stops.
	minKeepAlive   = 500 * time.Millisecond
	keepAliveShare = 80
	// maxIdleConns bounds the idle connections to an instance. A new connection costs a TLS
	// handshake, so the bound is above the number of requests that usually end at the same time.
	maxIdleConns = 256
	// watchEvery is how often idle connections get a goroutine that waits for their end. Under load
	// most connections are in use again before they get a goroutine.
	watchEvery = 100 * time.Millisecond
)

// pool has the idle connections to an instance, and the requests that wait for one.
type pool struct {
	keepAlive atomic.Int64 // how long a connection may be idle, in nanoseconds
	backlog   backlog

	mu       sync.Mutex
	idle     []*appConn // the newest last
	waiting  list.List  // of *waiter, the oldest first
	watchDue bool       // a timer will call watchIdle
	closed   bool
}

// waiter is a request that waits for a connection.
type waiter struct {
	entry *list.Element // the waiter's element of pool.waiting; nil once it has its result
	done  chan struct{} // closed when conn or err is set
	conn  *appConn
	err   error
}

// take returns the newest idle connection, which may have ended, or else a new waiter.
func (p *pool) take() (*appConn, *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		c := p.idle[last]
		p.idle = slices.Delete(p.idle, last, last+1)
		return c, nil
	}
	w := &waiter{done: make(chan struct{})}
	w.entry = p.waiting.PushBack(w)
	return nil, w
}

// finish gives a waiter its result. It returns false if the waiter already has a result.
func (p *pool) finish(w *waiter, c *appConn, err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.finishLocked(w, c, err)
}

func (p *pool) finishLocked(w *waiter, c *appConn, err error) bool {
	if w.entry == nil {
		return false
	}
	p.waiting.Remove(w.entry)
	w.entry = nil
	w.conn = c
	w.err = err
	close(w.done)
	return true
}

// put takes a connection that is ready for another request.
func (p *pool) put(c *appConn) {
	c.idleSince = time.Now()
	if !p.keep(c) {
		c.Close()
	}
}

// passOn is put for a connection that must not stay idle.
func (p *pool) passOn(c *appConn) {
	c.idleSince = time.Now()
	p.mu.Lock()
	isTaken := p.giveLocked(c)
	p.mu.Unlock()

	if !isTaken {
		c.Close()
	}
}

// giveLocked gives a connection to the oldest waiter. It returns false if there is none.
func (p *pool) giveLocked(c *appConn) bool {
	first := p.waiting.Front()
	return first != nil && p.finishLocked(first.Value.(*waiter), c, nil)
}

func (p *pool) keep(c *appConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.giveLocked(c) {
		return true
	}
	if p.closed || len(p.idle) >= maxIdleConns {
		return false
	}
	p.idle = append(p.idle, c)
	if !p.watchDue {
		p.watchDue = true
		time.AfterFunc(watchEvery, p.watchIdle)
	}
	return true
}

// expiry returns when an idle connection must no longer be used.
func (p *pool) expiry(c *appConn) time.Time {
	return c.idleSince.Add(time.Duration(p.keepAlive.Load()))
}

// watchIdle watches the idle connections that are not watched yet.
func (p *pool) watchIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watchDue = false
	for _, c := range p.idle {
		if c.watched == nil {
			c.watched = make(chan struct{})
			_ = c.SetReadDeadline(p.expiry(c)) // It fails only for a closed connection, which watch then finds.
			task.Start(func() { p.watch(c) }, func(error) { c.Close() })
		}
	}
}

// watch closes a connection when it has expired or the app has sent anything, unless a request takes it first.
func (p *pool) watch(c *appConn) {
	defer close(c.watched)
	_, err := c.in.Peek(1)
	if !p.remove(c) {
		return
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		p.closedAfter(time.Since(c.idleSince))
	}
	c.Close()
}

// remove takes a connection out of the pool. It returns false if the connection was not idle.
func (p *pool) remove(c *appConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.idle, c)
	if i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	return i >= 0
}

// closedAfter records that the app has closed a connection after an idle time.
func (p *pool) closedAfter(idle time.Duration) {
	limit := int64(max(idle*keepAliveShare/100, minKeepAlive))
	for {
		old := p.keepAlive.Load()
		if old <= limit || p.keepAlive.CompareAndSwap(old, limit) {
			return
		}
	}
}

// closeIdle closes the idle connections.
func (p *pool) closeIdle() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.mu.Unlock()
	for _, c := range idle {
		c.Close()
	}
}

// close closes the idle connections, and all connections that become idle later.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.closeIdle()
}
