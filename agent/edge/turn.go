package edge

import (
	"errors"
	"net/http"
	"slices"

	"waypoint/agent/edge/overload"
	"waypoint/api/nodepb"
)

// This file applies the limiters of package overload to requests.

// limiterOf returns the limiter for a port of an app. Each port may have workers of its own. The caller has locked Edge.mu.
func (e *Edge) limiterOf(a *app, port uint32) *overload.Limiter {
	if a.limiters[port] == nil {
		a.limiters[port] = &overload.Limiter{OnQueue: func() {
			select {
			case e.cfg.Queues <- &nodepb.Queue{App: a.ref, Port: port}:
			default:
			}
		}}
	}
	return a.limiters[port]
}

// JoinLimit limits the requests for an app in which another node has found a standing queue.
func (e *Edge) JoinLimit(queue *nodepb.Queue) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if a := e.apps[appKey(queue.GetApp())]; a != nil && a.limiters[queue.GetPort()] != nil {
		a.limiters[queue.GetPort()].Join()
	}
}

// opensStream reports whether a request may get its answer's header only with a first event.
func opensStream(r *http.Request) bool {
	return isGRPC(r) || slices.Contains(r.Header["Accept"], "text/event-stream")
}

// awaitTurn returns when the app may have a request that has arrived in full. It sets x.place, unless no limit applies.
func (x *exchange) awaitTurn(out *http.Request) (err error) {
	r := x.route
	if r.limiter == nil || r.rules().GetUnlimitedConcurrency() || opensStream(out) || out.Header["Upgrade"] != nil {
		return nil
	}

	visitor, _ := x.edge.clientAddr(x.in)
	x.place, err = r.limiter.Enter(out.Context(), overload.Request{
		Visitor: visitor,
		IsAsset: isSafe(out.Method) && isAssetPath(out.URL.Path),
		Limit:   int(r.rules().GetConcurrency()) * max(len(r.backends), 1),
		Path:    out.URL.Path,
		Agent:   x.in.UserAgent(),
	})
	if errors.Is(err, overload.ErrRefused) {
		return overloaded(x.route.host)
	}
	return err
}

// overload returns nil unless requests for the app were lately refused. The caller has locked Edge.mu.
func (a *app) overload() (worst *nodepb.Overload) {
	for _, limiter := range a.limiters {
		if r := limiter.Report(); r != nil && uint64(r.Refused) > worst.GetRefused() {
			worst = &nodepb.Overload{Refused: uint64(r.Refused), Paths: r.Paths, UserAgents: r.Agents}
		}
	}
	return worst
}
