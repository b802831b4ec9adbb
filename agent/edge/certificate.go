package edge

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"

	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// certificate is a row of the state together with its parsed key pair.
type certificate struct {
	row *hostnamepb.Certificate
	tls *tls.Certificate
}

// certificateFor returns the certificate for a client that connects.
func (e *Edge) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	host := hostOf(hello.ServerName)
	row := e.cfg.Store.Read().CertificateFor(host)
	if row == nil {
		return nil, fmt.Errorf("no certificate covers host %q", host)
	}
	if cached, ok := e.certificates.Load(row.GetName()); ok && cached.(*certificate).row == row {
		return cached.(*certificate).tls, nil
	}
	key, err := e.cfg.Open(row.GetSealedKey(), state.CertificateAAD(row.GetName()))
	if err != nil {
		return nil, fmt.Errorf("open the key of certificate %s: %w", row.GetName(), err)
	}
	pair, err := tls.X509KeyPair(row.GetChain(), key)
	if err != nil {
		return nil, fmt.Errorf("read certificate %s: %w", row.GetName(), err)
	}
	e.certificates.Store(row.GetName(), &certificate{row, &pair})
	return &pair, nil
}

// redirectToTLS redirects a client without TLS to the host's HTTPS URL, if the host has such a URL. It reports whether
// it has redirected the client.
func (e *Edge) redirectToTLS(w http.ResponseWriter, r *http.Request) bool {
	host := hostOf(r.Host)
	base, hasHTTPS := strings.CutPrefix(e.URL(host), "https://")
	if !hasHTTPS || e.secure(r) {
		return false
	}
	tx := e.cfg.Store.Read()
	hostname, _ := tx.FindHost(host)
	if hostname == nil && tx.CertificateFor(host) == nil {
		return false
	}
	w.Header().Set("Connection", "close")
	http.Redirect(w, r, "https://"+strings.TrimSuffix(base, "/")+r.URL.RequestURI(), http.StatusPermanentRedirect)
	return true
}
