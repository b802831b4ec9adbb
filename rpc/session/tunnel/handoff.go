package tunnel

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"time"

	"waypoint/internal/handoff"
)

// RunHandoff lets the containers of this node's machine be reached without a tunnel, until ctx ends. Their entrypoints
// connect to the app, and hand that connection over at a socket in dir, together with the ticket.
func (t *Tunnels) RunHandoff(ctx context.Context, dir string) {
	listener, err := listenForAnybody(dir, t.cfg.NodeID)
	if err != nil {
		t.cfg.Logger.Warn("containers on this machine are reached through tunnels", "error", err)
		return
	}

	t.serveSocket(ctx, listener, t.serveHandoff)
}

// listenForAnybody listens at a node's socket, which the user of any container must be able to reach.
func listenForAnybody(dir, nodeID string) (*net.UnixListener, error) {
	path := handoff.SocketOf(dir, nodeID)
	// A node that was killed has left its socket behind.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	listener, err := net.ListenUnix(handoff.Network, &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(path, 0o666)); err != nil {
		listener.Close()
		return nil, err
	}
	return listener, nil
}

// serveHandoff passes the connection that an instance hands over to the caller that waits for it.
func (t *Tunnels) serveHandoff(from *net.UnixConn) error {
	if err := from.SetDeadline(time.Now().Add(ticketLifetime)); err != nil {
		return err
	}
	var key ticket
	var w *waiter
	conn, err := handoff.Receive(from, key[:], func() bool {
		w = t.take(key)
		return w != nil && w.refused == nil
	})
	if err != nil {
		return err
	}
	w.result <- result{conn: conn}
	return nil
}
