package peers

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"waypoint/api/versionpb"
	"waypoint/internal/liveness"
)

// link is the gRPC connection to one node. When that node stops answering, the calls to it fail, and so do new calls
// until it answers again.
type link struct {
	*grpc.ClientConn
	monitor liveness.Monitor
	silent  atomic.Bool        // the monitor has closed the last connection
	unwatch context.CancelFunc // ends watch; nil until Peers.Run has started it
}

// Connected reports whether the connection that Peer returns is open.
func (p *Peers) Connected(nodeID string) bool {
	l, err := p.conn(nodeID)
	return err == nil && l.GetState() == connectivity.Ready
}

// dial opens the next connection of a link.
func (p *Peers) dial(l *link, nodeID string) (net.Conn, error) {
	// New calls would wait for the handshake with the silent node. After one failed attempt, gRPC refuses
	// calls at once, and connects in the background.
	if l.silent.Swap(false) {
		return nil, liveness.ErrSilent
	}
	conn, err := p.dialEach(nodeID, dialTimeout, p.cfg.Dial)
	if err != nil {
		return nil, err
	}
	return p.track(l.monitor.Track(conn)), nil
}

// watch probes the node whenever it is quiet, until ctx ends.
func (l *link) watch(ctx context.Context, interval time.Duration) {
	l.monitor.Run(ctx, liveness.Config{Interval: interval, Probe: l.probe, OnSilence: func() { l.silent.Store(true) }})
}

func (l *link) probe(ctx context.Context) bool {
	if l.GetState() != connectivity.Ready {
		return false // The node may be shutting down, and then finishes its calls but takes no new ones.
	}
	_, _ = versionpb.NewVersionClient(l).Get(ctx, &versionpb.GetRequest{})
	return true
}

func (l *link) close() {
	if l.unwatch != nil {
		l.unwatch()
	}
	l.Close()
}
