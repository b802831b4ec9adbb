package tunnel

import (
	"context"
	"net"
	"time"

	"waypoint/internal/backoff"
	"waypoint/internal/connlimit"
	"waypoint/internal/handoff"
	"waypoint/internal/task"
)

// maxPending bounds the connections to a socket that have not shown a ticket yet. Any process on the machine can make
// them.
const maxPending = 1024

// pendingConn lets a connlimit.Set end the reads on a connection, whose goroutine then closes it.
type pendingConn struct{ conn *net.UnixConn }

// Close implements io.Closer.
func (p pendingConn) Close() error { return p.conn.CloseRead() }

// serveSocket calls serve for each connection to a Unix socket until ctx ends, and closes the listener.
func (t *Tunnels) serveSocket(ctx context.Context, listener *net.UnixListener, serve func(*net.UnixConn) error) {
	var serving task.WaitGroup
	var pending connlimit.Set
	pending.SetLimit(maxPending)
	defer serving.Wait()
	defer pending.Close()
	defer listener.Close()
	context.AfterFunc(ctx, func() { listener.Close() })
	pause := backoff.New(5*time.Millisecond, time.Second)
	for ctx.Err() == nil {
		conn, err := listener.AcceptUnix()
		if err != nil {
			_ = pause.Wait(ctx) // The error may be temporary, such as too many open files.
			continue
		}
		pause.Reset()
		member := pending.Member(pendingConn{conn})
		member.Join()
		serving.Go(func() {
			defer handoff.Close(conn)
			defer member.Leave()
			if err := task.Protect(func() error { return serve(conn) }); err != nil {
				t.cfg.Logger.Debug("connection from this machine refused", "error", err)
			}
		})
	}
}
