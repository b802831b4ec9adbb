package edge

import (
	"cmp"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"waypoint/fsm/state"
)

// URL returns the URL of a host as visitors of this edge see it.
func (e *Edge) URL(host string) string {
	scheme, port := e.cfg.Store.Read().PublicSide(host, e.cfg.Port)
	return formatURL(scheme, host, port)
}

// ShownURL returns the URL of a host that is printed for users. It differs from URL only in a cluster that users reach
// from elsewhere. There, a name below "localhost" would lead to the user's own machine, so ShownURL returns a URL with
// a server's address, or "" if the address leads to another host.
func (e *Edge) ShownURL(host string) string {
	tx := e.cfg.Store.Read()
	node := tx.URLNode(e.cfg.NodeID)
	addr := tx.RemoteAddr(node)
	if !addr.IsValid() {
		return e.URL(host)
	}
	switch {
	case !state.IsLocalHost(host):
	case host != tx.HostAtAddress():
		return ""
	case addr.Is6():
		host = "[" + addr.String() + "]"
	default:
		host = addr.String()
	}
	_, port, _ := net.SplitHostPort(node.GetUrlAddr())
	_, plainPort, _ := net.SplitHostPort(node.GetUrlHttpAddr())
	if tx.CertificateFor(host) == nil && tx.URLSettings().GetPublic() == "" {
		port = cmp.Or(plainPort, port) // This URL still works when the host has got a certificate.
	}
	scheme, port := tx.PublicSide(host, port)
	return formatURL(scheme, host, port)
}

func formatURL(scheme, host, port string) string {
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
