package registry

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// aliasSuffix ends the names that stand for private addresses. No DNS server resolves them.
const aliasSuffix = ".private.invalid"

var realm = regexp.MustCompile(`(?i)\brealm="?([^",\s]+)`)

// privateHosts lets a registry on a private network refer to other servers there: GitLab to its token
// service, any registry to its storage, such as MinIO.
//
// The library refuses every realm and location with a private address, so that a public registry cannot reach into the
// client's network. It refuses them even if the registry itself is private, and has no option to allow it. But the
// library accepts names. So privateHosts replaces such an address in a response with an alias, and puts the address
// back in requests for that alias.
type privateHosts struct {
	registry string
	next     http.RoundTripper
	// hosts maps each alias to the address that it stands for. Both include their ports.
	hosts sync.Map
}

// RoundTrip implements http.RoundTripper.
func (p *privateHosts) RoundTrip(req *http.Request) (*http.Response, error) {
	if host, ok := p.hosts.Load(req.URL.Host); ok {
		req = req.Clone(req.Context())
		req.URL.Host = host.(string)
		req.Host = "" // The Host header must have the real address too, because the signatures of URLs cover it.
	}
	resp, err := p.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if location := resp.Header.Get("Location"); location != "" {
		resp.Header.Set("Location", p.withAlias(req, location))
	}
	challenges := resp.Header["Www-Authenticate"]
	for i, challenge := range challenges {
		if at := realm.FindStringSubmatchIndex(challenge); at != nil {
			start, end := at[2], at[3]
			challenges[i] = challenge[:start] + p.withAlias(req, challenge[start:end]) + challenge[end:]
		}
	}
	return resp, nil
}

// withAlias takes a URL from the response to a request. If the URL has a private address to which the registry may
// refer, withAlias replaces the address with an alias. Otherwise it returns the URL as it is.
func (p *privateHosts) withAlias(req *http.Request, text string) string {
	u, err := url.Parse(text)
	// The registry's own address gets no alias, because the library sends logins only to that very name.
	if err != nil || isHost(u, p.registry) {
		return text
	}
	addr, err := netip.ParseAddr(u.Hostname())
	if err != nil || scopeOf(addr) == public || checkAddr(addr, false) != nil {
		return text
	}
	registryAddrs := resolve(req.Context(), p.registry)
	hasWiderScope := func(a netip.Addr) bool { return scopeOf(a) < scopeOf(addr) }
	if len(registryAddrs) == 0 || slices.ContainsFunc(registryAddrs, hasWiderScope) {
		return text
	}
	alias := strings.ReplaceAll(addr.WithZone("").String(), ":", "-") + aliasSuffix
	if u.Port() != "" {
		alias = net.JoinHostPort(alias, u.Port())
	}
	p.hosts.Store(alias, u.Host)
	return strings.Replace(text, u.Host, alias, 1)
}

// These are the scopes of addresses, from the widest. A registry may refer to its own scope and to wider ones.
const (
	public = iota
	private
	loopback
)

func scopeOf(addr netip.Addr) int {
	addr = addr.Unmap()
	sharedSpace := netip.MustParsePrefix("100.64.0.0/10") // Tailscale gives out these addresses.
	switch {
	case addr.IsLoopback():
		return loopback
	case addr.IsPrivate(), sharedSpace.Contains(addr):
		return private
	}
	return public
}

// isHost reports whether a URL is at a host. Either may leave out the default port.
func isHost(u *url.URL, host string) bool {
	other := url.URL{Host: host}
	port := "443"
	if u.Scheme == "http" {
		port = "80"
	}
	return u.Hostname() == other.Hostname() && cmp.Or(u.Port(), port) == cmp.Or(other.Port(), port)
}
