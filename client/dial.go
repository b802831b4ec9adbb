package client

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/connectivity"

	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/liveness"
	"waypoint/internal/task"
	"waypoint/protocol"
)

var errClosed = errs.New(errs.Canceled, "the client is closed")

// acquire returns the current connection, and opens one if there is none. Concurrent
// callers wait for the same connection. The caller must release it.
func (c *Client) acquire(ctx context.Context) (*nodeConn, error) {
	select {
	case c.dialing <- struct{}{}:
		defer func() { <-c.dialing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-c.ctx.Done():
		return nil, errClosed
	}
	if n, err := c.acquireCurrent(); n != nil || err != nil {
		return n, err
	}
	n, err := c.dialFirst(ctx)
	if err != nil {
		return nil, err
	}
	return n, c.setCurrent(n)
}

// acquireCurrent returns nil if there is no connection.
func (c *Client) acquireCurrent() (*nodeConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errClosed
	}
	if c.current != nil && c.current.acquire() {
		return c.current, nil
	}
	return nil, nil
}

// setCurrent makes n the current connection, counts the caller's use of it, and
// starts to watch it.
func (c *Client) setCurrent(n *nodeConn) error {
	n.acquire()
	c.endpoints.connected(n.addr)
	c.everConnected.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		n.cc.Close()
		return errClosed
	}
	c.current = n
	c.open[n] = struct{}{}
	c.background(func() { c.watch(n) })
	if c.cfg.Token != "" && !c.cfg.Stay {
		c.background(func() { c.refreshServers(n) })
	}
	c.cfg.Logger.Debug("connected", "server", n.addr)
	return nil
}

// background runs fn in a goroutine that Close waits for. A panic must not end the
// program, which may be the init process of somebody else's container.
func (c *Client) background(fn func()) {
	c.tasks.Go(func() {
		err := task.Protect(func() error {
			fn()
			return nil
		})
		if err != nil {
			c.cfg.Logger.Error("the connection to the servers is no longer monitored", "error", err)
		}
	})
}

// watch retires a connection when it ends or the server announces its end.
func (c *Client) watch(n *nodeConn) {
	whileReady, cancel := context.WithCancel(c.ctx)
	if c.cfg.Probe {
		c.background(func() { c.probe(whileReady, n) })
	}
	n.cc.WaitForStateChange(c.ctx, connectivity.Ready)
	cancel()
	if c.ctx.Err() == nil && !n.isRetired() {
		c.cfg.Logger.Debug("connection ended", "server", n.addr)
		c.fail(n, "the connection ended")
	}
	// Streams may still use the connection, so it stays in c.open until it is shut down.
	for s := n.cc.GetState(); s != connectivity.Shutdown; s = n.cc.GetState() {
		if !n.cc.WaitForStateChange(c.ctx, s) {
			return
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, n)
}

// probe ends a connection, with its calls and streams, if the node stops answering before ctx ends.
func (c *Client) probe(ctx context.Context, n *nodeConn) {
	n.monitor.Run(ctx, liveness.Config{
		Interval: protocol.ProbeInterval,
		Probe: func(ctx context.Context) bool {
			_, _ = versionpb.NewVersionClient(n.cc).Get(ctx, &versionpb.GetRequest{})
			return true
		},
		OnSilence: func() { c.fail(n, liveness.ErrSilent.Error()) },
	})
}

// fail leaves a connection and records that its node failed.
func (c *Client) fail(n *nodeConn, reason string) {
	c.endpoints.failed(n.addr, reason)
	c.mu.Lock()
	if c.current == n {
		c.failedNode = n.addr
	}
	c.mu.Unlock()
	c.leave(n)
}

// leave sends new calls elsewhere. Calls and streams in progress continue.
func (c *Client) leave(n *nodeConn) {
	c.mu.Lock()
	if c.current == n {
		c.current = nil
	}
	c.mu.Unlock()
	n.retire()
}

// dialResult is the result for one address.
type dialResult struct {
	conn *nodeConn
	err  error
}

// errDrained is why a connection to a drained node is not used.
var errDrained = errors.New("the node is drained or cut off")

// drainedMemory is how long a client that has found only drained nodes takes the first node that answers.
const drainedMemory = 5 * time.Second

// dialFirst returns the first connection that works. It uses a drained node only
// if no other node can be reached.
func (c *Client) dialFirst(ctx context.Context) (*nodeConn, error) {
	if c.cfg.Discover != nil {
		c.endpoints.add(c.cfg.Discover())
	}

	// Without a leader, all nodes are cut off, and each call that fails leads here again. A handshake with every node for
	// each of those calls can take so much CPU time from the nodes that they never elect a leader.
	allWereDrained := time.Since(c.allDrainedAt) < drainedMemory
	n, err := c.dialEach(ctx, c.cfg.Stay || allWereDrained)
	if errors.Is(err, errDrained) {
		c.allDrainedAt = time.Now()
		return c.dialEach(ctx, true)
	}
	return n, err
}

// dialEach dials the addresses in order, and returns the first connection that works. It dials
// the next address as soon as one has failed or is slow. If all addresses belong to
// another cluster, and this client has never reached a server of its own, the error is
// final, because the configuration is wrong and waiting does not help. The error is errDrained
// if the only nodes that answered are drained.
func (c *Client) dialEach(ctx context.Context, useDrained bool) (*nodeConn, error) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(c.ctx, cancel)
	defer stop()
	defer cancel()
	addrs := c.endpoints.order(c.cfg.Spread)
	results := make(chan dialResult, len(addrs))
	slow := time.NewTicker(c.tuning.stagger)
	defer slow.Stop()
	untrusted := 0
	drained := false
	next, pending := 0, 0
	for next < len(addrs) || pending > 0 {
		if ctx.Err() != nil {
			discard(results, pending)
			return nil, ctx.Err()
		}
		if next < len(addrs) {
			c.startDial(ctx, addrs[next], useDrained, results)
			next++
			pending++
		}
		select {
		case <-slow.C:
		case r := <-results:
			pending--
			if r.err == nil {
				cancel()
				discard(results, pending)
				return r.conn, nil
			}
			var notOurs untrustedError
			if errors.As(r.err, &notOurs) {
				untrusted++
			}
			drained = drained || errors.Is(r.err, errDrained)
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if drained {
		return nil, errDrained
	}
	if untrusted == len(addrs) && !c.everConnected.Load() {
		return nil, errs.New(errs.Unauthenticated,
			"no server of this cluster at the configured addresses, or the configured server CA is wrong: %s",
			c.endpoints.summary())
	}
	return nil, errs.New(errs.Unavailable, "no server can be reached: %s", c.endpoints.summary())
}

// startDial dials in the background. dialEach waits for every result.
func (c *Client) startDial(ctx context.Context, addr string, useDrained bool, results chan<- dialResult) {
	go func() {
		var n *nodeConn
		err := task.Protect(func() (err error) {
			n, err = c.connect(ctx, addr, useDrained)
			return err
		})
		if err != nil && ctx.Err() == nil {
			c.endpoints.failed(addr, err.Error())
		}
		results <- dialResult{n, err}
	}()
}

// discard waits for the other results and closes their connections.
func discard(results <-chan dialResult, pending int) {
	for ; pending > 0; pending-- {
		if r := <-results; r.conn != nil {
			r.conn.cc.Close()
		}
	}
}

// toErrs turns an error of acquire into one of package errs.
func toErrs(err error) error {
	var known *errs.Error
	if errors.As(err, &known) {
		return err
	}
	return errs.New(errs.KindOf(err), "connect to a server: %w", err)
}
