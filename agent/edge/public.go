package edge

import (
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// URL returns the URL of a host as visitors of this edge see it.
func (e *Edge) URL(host string) string {
	scheme, port := e.cfg.Store.Read().PublicSide(host, e.cfg.Port)
	defaultPort := (scheme == "http" && port == "80") || (scheme == "https" && port == "443")
	if !defaultPort {
		host += ":" + port
	}
	return scheme + "://" + host + "/"
}

// identify tells other nodes and "operator url check" which node they have reached. A stopping node answers with
// status 503.
func (e *Edge) identify(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "no-store")
	if e.leaving.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = io.WriteString(w, e.cfg.NodeID) // If the write fails, the client asks again.
}

// recentVisit is how long a request counts as recent.
const recentVisit = 3 * time.Second

// Visits knows when the last request for any host has come.
type Visits struct {
	began time.Time
	until atomic.Int64 // when the last request is no longer recent, as a time.Duration since began
}

func (v *Visits) note() { v.until.Store(int64(time.Since(v.began) + recentVisit)) }

// Recent reports whether a request has come within the last 3 s.
func (v *Visits) Recent() bool { return time.Since(v.began) < time.Duration(v.until.Load()) }
