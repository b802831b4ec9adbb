package edge

import (
	"context"
	"errors"
	"net"
	"time"

	"waypoint/internal/task"
)

var errNotNeeded = errors.New("the request no longer needs a new connection")

// dialError says that an instance could not be connected to. It gets no requests for a
// while.
type dialError struct{ error }

// Unwrap is for package errors.
func (e *dialError) Unwrap() error { return e.error }

// dialer makes the connections to instances.
type dialer struct {
	cfg     *Config
	buffers *buffers
}

// connection returns a connection to an instance for one HTTP/1.1 request.
func (d *dialer) connection(ctx context.Context, b *backend) (*appConn, error) {
	for {
		c, w := b.conns.take()
		if c == nil {
			d.await(ctx, b, w)
			if c = w.conn; c == nil {
				return nil, w.err
			}
		}
		if c.resting.IsZero() || time.Now().Before(b.conns.expiry(c)) && c.quiet() {
			return c, nil
		}
		c.Close()
	}
}

// await begins to make a connection, and returns when the waiter has that one, another one that became idle, or
// an error. A connection that comes too late is for other requests.
func (d *dialer) await(ctx context.Context, b *backend, w *waiter) {
	fail := func(err error) { b.conns.finish(w, nil, err) }
	task.Start(func() {
		conn, err := d.dial(context.WithoutCancel(ctx), b, w.done)
		if err != nil {
			fail(err)
		} else if c := d.newAppConn(conn); !b.conns.finish(w, c, nil) {
			b.conns.put(c)
		}
	}, fail)
	select {
	case <-w.done:
	case <-ctx.Done():
		fail(context.Cause(ctx))
	}
}

// dial connects to an instance, unless needless is closed before it can begin.
func (d *dialer) dial(ctx context.Context, b *backend, needless <-chan struct{}) (net.Conn, error) {
	select {
	case b.turns <- struct{}{}:
		defer func() { <-b.turns }()
	case <-needless:
		return nil, errNotNeeded
	}
	if b.aside() {
		return nil, &dialError{errAside} // others have found that meanwhile
	}
	limited, cancel := b.limit(ctx)
	defer cancel()
	var conn net.Conn
	err := task.Protect(func() (err error) { // http.Transport calls this in a goroutine of its own
		conn, err = d.cfg.Connect(limited, b.instance.Load())
		return err
	})
	if err != nil && ctx.Err() != nil {
		return nil, err // the edge has closed, which says nothing about the instance
	}
	b.connected(err)
	if err != nil {
		return nil, &dialError{err}
	}
	tuneConn(conn)
	return conn, nil
}
