package edge

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"

	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// certificate is one that was read from the state.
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
	if known, ok := e.certificates.Load(row.GetName()); ok && known.(*certificate).row == row {
		return known.(*certificate).tls, nil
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

// redirectToTLS sends a client to the host's URL with TLS, if it has one.
func (e *Edge) redirectToTLS(w http.ResponseWriter, r *http.Request) bool {
	host := hostOf(r.Host)
	base, secure := strings.CutPrefix(e.URL(host), "https://")
	tx := e.cfg.Store.Read()
	if known, _ := tx.FindHost(host); !secure || e.secure(r) || known == nil && tx.CertificateFor(host) == nil {
		return false
	}
	w.Header().Set("Connection", "close")
	http.Redirect(w, r, "https://"+strings.TrimSuffix(base, "/")+r.URL.RequestURI(), http.StatusPermanentRedirect)
	return true
}
