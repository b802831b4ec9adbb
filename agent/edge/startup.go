package edge

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"waypoint/internal/task"
)

// startup holds clients while a node that has started catches up. Until then its state can lack any host, release,
// certificate or rule.
//
// For the first Config.Wait, whole connections are held, since a TLS handshake needs the state too. A node that takes
// longer, usually for lack of a quorum, serves the hosts that it knows and holds the requests for other hosts.
type startup struct {
	caughtUp <-chan struct{}
	waiting  atomic.Int32 // the number of requests that are held
}

// over reports whether the node has caught up.
func (s *startup) over() bool { return s.caughtUp == nil || task.IsClosed(s.caughtUp) }

// await returns when the node has caught up, the deadline has passed, or ctx has ended.
func (s *startup) await(ctx context.Context, deadline time.Time) {
	if s.over() {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	select {
	case <-s.caughtUp:
	case <-ctx.Done():
	}
}

// awaitRoute reports whether a request can be answered from the state, and waits for the state if needed. An outdated
// state must not make the edge say that an app does not exist.
func (e *Edge) awaitRoute(r *http.Request) bool {
	if e.startup.over() || e.route(hostOf(r.Host)).problem == nil {
		return true
	}
	defer e.startup.waiting.Add(-1)
	if e.startup.waiting.Add(1) <= maxWaiting {
		e.startup.await(r.Context(), time.Now().Add(e.cfg.Wait))
	}
	return e.startup.over()
}
