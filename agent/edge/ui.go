package edge

import (
	"net/http"
	"net/netip"
	"strings"

	"waypoint/api/hostnamepb"
)

// uiHost returns the host at which this edge serves the web UI, or "".
func (e *Edge) uiHost() string {
	if e.cfg.UI == nil {
		return ""
	}
	return e.cfg.Store.Read().UIHost()
}

// isUIHost is called for every request, so it reads the state only for a host that begins like that of the web UI.
func (e *Edge) isUIHost(host string) bool {
	label, _, _ := strings.Cut(host, ".")
	return strings.EqualFold(label, hostnamepb.UILabel) && hostOf(host) == e.uiHost()
}

// UIURL returns the URL of the web UI in the cluster's domain, without a final slash. It returns "" unless a valid
// certificate or a proxy gives that host HTTPS.
func (e *Edge) UIURL() string {
	host := e.uiHost()
	if host == "" {
		return ""
	}
	url := e.ShownURL(host)
	certificate := e.cfg.Store.Read().CertificateFor(host)
	hasExpired := certificate != nil && certificate.GetNotAfter().AsTime().Before(e.cfg.Now())
	if hasExpired || !strings.HasPrefix(url, "https://") {
		return ""
	}
	return strings.TrimSuffix(url, "/")
}

// serveUI passes a request to the web UI, but only with TLS, so that nobody types a token into an open connection.
func (e *Edge) serveUI(w http.ResponseWriter, r *http.Request) {
	if !e.secure(r) {
		if !e.redirectToTLS(w, r) {
			uiNeedsHTTPS().write(w, r)
		}
		return
	}
	w, r, end := limitStalls(w, r, e.cfg.Stall)
	defer end()
	// The audit log and the limits of logins need the browser's address, not that of a proxy.
	client, _ := e.clientAddr(r)
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // Package net/http has made this address, so it is valid.
	r = r.WithContext(r.Context())
	r.RemoteAddr = netip.AddrPortFrom(client, remote.Port()).String()
	e.cfg.UI.ServeHTTP(w, r)
}

func uiNeedsHTTPS() *problem {
	return &problem{
		status: http.StatusForbidden,
		title:  "The web UI needs HTTPS.",
		text:   `Until this name has a certificate, open the UI with "waypoint ui", or at the HTTPS port of a server.`,
	}
}
