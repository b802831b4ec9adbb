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
	if scheme == "http" && port != "80" || scheme == "https" && port != "443" {
		host += ":" + port
	}
	return scheme + "://" + host + "/"
}

// identify tells other nodes and "operator url check" which node they have reached, unless it is stopping.
func identify(w http.ResponseWriter, nodeID string, leaving bool) {
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "no-store")
	if leaving {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = io.WriteString(w, nodeID) // the client asks again
}

// Visits knows when the last request for any host has come.
type Visits struct {
	began time.Time
	until atomic.Int64 // when it is no longer recent: a time.Duration since began
}

func (v *Visits) note() { v.until.Store(int64(time.Since(v.began) + 3*time.Second)) }

// Recent reports whether that was in the last 3 s.
func (v *Visits) Recent() bool { return time.Since(v.began) < time.Duration(v.until.Load()) }
