package edge

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"waypoint/errs"
	"waypoint/internal/sockopt"
	"waypoint/internal/task"
	"waypoint/protocol"
)

// An app closes idle connections after a time of its own. A request that is sent at that
// moment fails, and may not be sent again unless it is idempotent (golang.org/issue/51202).
// So the edge closes them first: after firstKeepAlive, which is less than the usual 5 s, or
// after keepAliveShare percent of the time after which the app was seen to close one.
// No fixed time does as well: a long one loses requests to apps that close sooner, and with
// a short one most requests to a quiet app wait for a new connection.
const (
	firstKeepAlive = 4 * time.Second
	minKeepAlive   = 500 * time.Millisecond // connections also end when an app stops
	keepAliveShare = 80
	// maxIdleConns is the number of idle connections to an instance. A new one costs a TLS
	// handshake, so it is more than the requests that usually end at the same time.
	maxIdleConns = 256
)

// appConn is a connection to an instance.
type appConn struct {
	net.Conn
	backend *backend
	stall   time.Duration // see Config.Stall
	written atomic.Int64  // bytes

	mu      sync.Mutex
	uses    int       // requests that it was used for
	resting time.Time // since when it has been idle; zero: it is in use
	timer   *time.Timer
	closed  bool
	strict  bool // see use
}

// dialError says that an instance could not be connected to. It gets no requests for a
// while.
type dialError struct{ error }

// Unwrap is for package errors.
func (e *dialError) Unwrap() error { return e.error }

// transports returns those for apps that speak HTTP/1.1 and for those that need HTTP/2. An
// address is the id of an instance.
func (e *Edge) transports() (http1, http2 *http.Transport) {
	http1 = &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, b, err := e.dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return &appConn{Conn: conn, backend: b, stall: e.cfg.Stall}, nil
		},
		MaxIdleConnsPerHost: maxIdleConns, DisableCompression: true, ExpectContinueTimeout: time.Second,
		MaxResponseHeaderBytes: 4 * maxHeader,
	}
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	http2 = &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, _, err := e.dial(ctx, address)
			return conn, err
		},
		Protocols: &protocols, IdleConnTimeout: idleTimeout, DisableCompression: true,
		HTTP2: &http.HTTP2Config{SendPingTimeout: e.cfg.Stall, WriteByteTimeout: e.cfg.Stall},
	}
	return http1, http2
}

// dial connects to the instance with the id that is the host of an address.
func (e *Edge) dial(ctx context.Context, address string) (net.Conn, *backend, error) {
	id, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	e.mu.RLock()
	b := e.backends[id]
	e.mu.RUnlock()
	if b == nil {
		return nil, nil, errs.New(errs.Unavailable, "instance %s has ended", id)
	}
	select {
	case b.turns <- struct{}{}:
		defer func() { <-b.turns }()
	case <-needOf(ctx).over():
		return nil, nil, errNotNeeded
	}
	if b.aside() {
		return nil, nil, &dialError{errAside} // others have found that meanwhile
	}
	limited, cancel := b.limit(ctx)
	defer cancel()
	var conn net.Conn
	err = task.Protect(func() (err error) { // http.Transport has called this in a goroutine of its own
		conn, err = e.cfg.Connect(limited, b.instance.Load())
		return err
	})
	if err != nil && ctx.Err() != nil {
		return nil, nil, err // the edge has closed, which says nothing about the instance
	}
	b.connected(err)
	if err != nil {
		return nil, nil, &dialError{err}
	}
	tuneConn(conn)
	return conn, b, nil
}

// Write implements io.Writer. It gives up on an app that reads nothing.
func (c *appConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(p)
	c.written.Add(int64(n))
	return n, err
}

// Read implements io.Reader. It learns how long the app keeps idle connections.
func (c *appConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.resting.IsZero() {
			c.backend.closedAfter(time.Since(c.resting))
		}
	}
	return n, err
}

// CloseWrite ends one direction.
func (c *appConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}

// use marks the connection as used, and returns the number of the use. Strict: the app has to read only the head
// of a request, so it is lost if it does not for a few seconds.
func (c *appConn) use(strict bool) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.strict != strict {
		c.strict = strict
		limit := time.Duration(0)
		if strict {
			limit = protocol.ProbeTimeout
		}
		sockopt.LimitSilence(c.Conn, limit)
	}
	c.uses++
	c.resting = time.Time{}
	if c.timer != nil {
		c.timer.Stop()
	}
	return c.uses
}

// rest marks the connection as idle, unless it has been used again since.
func (c *appConn) rest(use int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.uses != use || c.closed {
		return
	}
	c.resting = time.Now()
	limit := time.Duration(c.backend.keepAlive.Load())
	if c.timer == nil {
		c.timer = time.AfterFunc(limit, c.expire)
	} else {
		c.timer.Reset(limit)
	}
}

// expire closes the connection if it is still idle.
func (c *appConn) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.resting.IsZero() {
		c.resting = time.Time{} // nothing to learn from its end
		c.Conn.Close()
	}
}

// Close implements io.Closer.
func (c *appConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.timer != nil {
		c.timer.Stop()
	}
	return c.Conn.Close()
}

// closedAfter records that the app has closed a connection after an idle time.
func (b *backend) closedAfter(idle time.Duration) {
	limit := int64(max(idle*keepAliveShare/100, minKeepAlive))
	for {
		old := b.keepAlive.Load()
		if old <= limit || b.keepAlive.CompareAndSwap(old, limit) {
			return
		}
	}
}
