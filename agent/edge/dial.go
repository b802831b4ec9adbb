package edge

import (
	"context"
	"errors"
	"net"
	"time"

	"waypoint/internal/sockopt"
	"waypoint/internal/task"
)

var errNotNeeded = errors.New("the request no longer needs a new connection")

// dialError says that an instance could not be connected to. The instance gets no requests for a while.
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
		conn, wait := b.conns.take()
		if conn == nil {
			d.await(ctx, b, wait)
			if wait.conn == nil {
				return nil, wait.err
			}
			conn = wait.conn
		}
		if conn.idleSince.IsZero() {
			return conn, nil // The connection is new.
		}
		if time.Now().Before(b.conns.expiry(conn)) && conn.quiet() {
			return conn, nil
		}
		conn.Close()
	}
}

// await begins to make a connection. It returns when the waiter has the new connection, another connection that
// became idle first, or an error. If the new connection comes too late, the pool keeps it for other requests.
func (d *dialer) await(ctx context.Context, b *backend, w *waiter) {
	fail := func(err error) { b.conns.finish(w, nil, err) }
	task.Start(func() {
		conn, err := d.dial(context.WithoutCancel(ctx), b, w.done)
		if err != nil {
			fail(err)
			return
		}
		c := d.newAppConn(b.open.add(conn))
		if !b.conns.finish(w, c, nil) {
			b.conns.put(c)
		}
	}, fail)
	select {
	case <-w.done:
	case <-ctx.Done():
		fail(context.Cause(ctx))
	}
}

// dial connects to an instance. It gives up if needless is closed while it waits for one of the maxDials slots.
func (d *dialer) dial(ctx context.Context, b *backend, needless <-chan struct{}) (net.Conn, error) {
	select {
	case b.dials <- struct{}{}:
		defer func() { <-b.dials }()
	case <-needless:
		return nil, errNotNeeded
	}
	if b.backingOff() {
		return nil, &dialError{errBackingOff} // Another dial has failed while this one waited.
	}
	dialCtx, cancel := b.dialContext(ctx, func() bool {
		return d.cfg.Store.Read().MachineStatus(b.instance.Load().GetMachine()).Lost
	})
	defer cancel()
	var conn net.Conn
	// http.Transport calls dial in a goroutine of its own, where a panic would end the node.
	err := task.Protect(func() (err error) {
		conn, err = d.cfg.Connect(dialCtx, b.instance.Load(), b.port)
		return err
	})
	if err != nil && ctx.Err() != nil {
		return nil, err // The edge has closed, which says nothing about the instance.
	}
	b.recordDial(err)
	if err != nil {
		return nil, &dialError{err}
	}
	direct := isDirect(conn)
	b.nearby.Store(direct)
	if direct {
		sockopt.LimitUnsent(conn, maxUnsent) // Package loopback says why such a connection must not be probed.
	} else {
		tuneConn(conn)
	}
	return conn, nil
}
