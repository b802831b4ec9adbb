// Package health tells load balancers and service managers whether a node works and
// whether it is ready for clients. Anybody may ask, so the answers have nothing secret
// in them, and frequent requests do not cost the cluster more.
package health

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// Node has the conditions for a node to be ready.
type Node interface {
	// InService reports whether the node accepts clients: it is neither leaving the
	// cluster nor drained.
	InService() bool
	// IsMember reports whether the cluster lists the node, as of its current start.
	IsMember() bool
	// HasLeader reports whether the node knows of a leader.
	HasLeader() bool
	// ReadBarrier returns nil when the node has applied everything that was acknowledged
	// before the call.
	ReadBarrier(ctx context.Context) error
}

// Live answers that the process works. It depends on nothing else: a restart would not
// help a node that waits for other nodes.
func Live(w http.ResponseWriter, _ *http.Request) { write(w, http.StatusOK, "ok\n") }

// Ready returns a handler that answers 200 if the node is ready and 503 if it is not. The
// answer lists all checks if one has failed, or if the query has "verbose".
func Ready(node Node) http.Handler {
	checks := newChecks(node)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var report strings.Builder
		failed := false
		for _, c := range checks {
			if reason := c.failure(r.Context()); reason != "" {
				failed = true
				fmt.Fprintf(&report, "[-]%s failed: %s\n", c.name, reason)
			} else {
				fmt.Fprintf(&report, "[+]%s ok\n", c.name)
			}
		}
		switch {
		case failed:
			write(w, http.StatusServiceUnavailable, report.String()+"readyz check failed\n")
		case r.URL.Query().Has("verbose"):
			write(w, http.StatusOK, report.String()+"readyz check passed\n")
		default:
			write(w, http.StatusOK, "ok\n")
		}
	})
}

func write(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // It fails only if the client has left.
}
