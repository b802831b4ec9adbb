package edge

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"
)

// httpsPort is where a load balancer that only passes on TCP is taken to have ended TLS.
const httpsPort = 443

// trusts reports whether an address is that of a proxy which is believed what it says about
// clients.
func (e *Edge) trusts(addr netip.Addr) bool {
	return slices.ContainsFunc(e.cfg.Proxies, func(p netip.Prefix) bool { return p.Contains(addr.Unmap()) })
}

// secure reports whether the visitor uses TLS, whatever a trusted proxy uses from there on.
func (e *Edge) secure(r *http.Request) bool {
	if said := r.Header["X-Forwarded-Proto"]; len(said) > 0 {
		if remote, err := netip.ParseAddrPort(r.RemoteAddr); err == nil && e.trusts(remote.Addr()) {
			first, _, _ := strings.Cut(said[0], ",") // each proxy may have added its own
			first = strings.ToLower(strings.TrimSpace(first))
			return first == "https" || first == "wss"
		}
	}
	conn, _ := r.Context().Value(clientKey{}).(*clientConn)
	return r.TLS != nil || conn != nil && conn.offloaded
}

// offloaded reports whether the header of the PROXY protocol says that the proxy has ended TLS.
// Version 1 cannot say that, and most senders of version 2 do not: then the port has to tell.
func offloaded(header *proxyproto.Header) bool {
	if header == nil || header.Command.IsLocal() {
		return false
	}
	if fields, err := header.TLVs(); err == nil {
		if ssl, ok := tlvparse.FindSSL(fields); ok {
			return ssl.ClientSSL()
		}
	}
	to, ok := header.DestinationAddr.(*net.TCPAddr)
	return ok && to.Port == httpsPort
}

// nameDefault fills in a host for a client that names none in the handshake, as nginx and the health
// checks of load balancers do: one of the cluster's domain if a certificate covers that, or else of the
// certificate that is valid longest. Its requests can be for any host.
func (e *Edge) nameDefault(hello *tls.ClientHelloInfo) {
	if hello.ServerName != "" {
		return
	}
	tx := e.cfg.Store.Read()
	if host := "waypoint." + tx.URLSettings().GetDomain(); tx.CertificateFor(host) != nil {
		hello.ServerName = host
		return
	}
	var end int64
	for _, c := range tx.Certificates() {
		if len(c.GetChain()) > 0 && len(c.GetNames()) > 0 && c.GetNotAfter().GetSeconds() > end {
			hello.ServerName, end = c.GetNames()[0], c.GetNotAfter().GetSeconds()
		}
	}
}
