package registry

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/netip"

	"github.com/google/go-containerregistry/pkg/v1/remote"

	"waypoint/internal/outbound"
)

// checkAddr refuses the addresses to which no registry may lead the runner. An address that the user has
// chosen may be link-local, as the address of a Podman container's host is.
func checkAddr(addr netip.Addr, chosen bool) error {
	reach := outbound.Private
	if chosen {
		reach = outbound.LinkLocal
	}
	if err := reach.Check(addr); err != nil {
		return fmt.Errorf("connect to %s: %w", addr, err)
	}
	return nil
}

// guard sends requests to a registry and to the servers that it refers to. It checks the address of each
// connection before it is made. The library checks only URLs, so that any DNS name gets past it.
type guard struct {
	registry string
	check    func(addr netip.Addr, chosen bool) error
	// chosen is the transport to the registry itself or to a proxy. other is the transport to all other servers.
	chosen, other http.RoundTripper
}

// newGuard returns the guard for a registry. If the registry is insecure, no certificate is verified.
func newGuard(registry string, insecure bool, check func(addr netip.Addr, chosen bool) error) *guard {
	newTransport := func(chosen bool) http.RoundTripper {
		t := remote.DefaultTransport.(*http.Transport).Clone()
		t.TLSClientConfig = &tls.Config{InsecureSkipVerify: insecure}
		t.DialContext = outbound.Dialer(func(addr netip.Addr) error { return check(addr, chosen) }).DialContext
		return t
	}
	return &guard{registry: registry, check: check, chosen: newTransport(true), other: newTransport(false)}
}

// RoundTrip implements http.RoundTripper.
func (g *guard) RoundTrip(req *http.Request) (*http.Response, error) {
	isRegistry := isHost(req.URL, g.registry)
	// An address in the URL is checked here too, because with a proxy the dialer sees only the proxy's address.
	if addr, err := netip.ParseAddr(req.URL.Hostname()); err == nil {
		if err := g.check(addr, isRegistry); err != nil {
			if req.Body != nil {
				req.Body.Close()
			}
			return nil, err
		}
	}
	if proxy, _ := http.ProxyFromEnvironment(req); isRegistry || proxy != nil {
		return g.chosen.RoundTrip(req)
	}
	return g.other.RoundTrip(req)
}
