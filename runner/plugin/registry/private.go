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
// So that a public registry cannot reach into the client's network, the library refuses each realm and
// location with a private address, wherever the registry is, and has no option for it. It accepts names. So
// such an address gets an alias in responses, for which it is put back in requests.
type privateHosts struct {
	registry string
	next     http.RoundTripper
	hosts    sync.Map // by alias, both with their ports
}

// RoundTrip implements http.RoundTripper.
func (p *privateHosts) RoundTrip(req *http.Request) (*http.Response, error) {
	if host, ok := p.hosts.Load(req.URL.Host); ok {
		req = req.Clone(req.Context())
		req.URL.Host, req.Host = host.(string), "" // signatures of URLs cover the host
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
			challenges[i] = challenge[:at[2]] + p.withAlias(req, challenge[at[2]:at[3]]) + challenge[at[3]:]
		}
	}
	return resp, nil
}

// withAlias returns a URL in the response to a request, with an alias if it needs one and may be followed.
func (p *privateHosts) withAlias(req *http.Request, text string) string {
	u, err := url.Parse(text)
	if err != nil || isHost(u, p.registry) { // logins are sent only to the registry's own name
		return text
	}
	addr, err := netip.ParseAddr(u.Hostname())
	if err != nil || scopeOf(addr) == public || checkAddr(addr, false) != nil {
		return text
	}
	own := resolve(req.Context(), p.registry)
	if len(own) == 0 || slices.ContainsFunc(own, func(a netip.Addr) bool { return scopeOf(a) < scopeOf(addr) }) {
		return text
	}
	alias := strings.ReplaceAll(addr.WithZone("").String(), ":", "-") + aliasSuffix
	if u.Port() != "" {
		alias = net.JoinHostPort(alias, u.Port())
	}
	p.hosts.Store(alias, u.Host)
	return strings.Replace(text, u.Host, alias, 1)
}

// The scopes of addresses, from the widest. A registry may refer to its own scope and to wider ones.
const (
	public = iota
	private
	loopback
)

func scopeOf(addr netip.Addr) int {
	switch addr = addr.Unmap(); {
	case addr.IsLoopback():
		return loopback
	case addr.IsPrivate(), netip.MustParsePrefix("100.64.0.0/10").Contains(addr): // as Tailscale has
		return private
	}
	return public
}

// isHost reports whether a URL is at a host. Either may leave out the default port.
func isHost(u *url.URL, host string) bool {
	other, port := url.URL{Host: host}, "443"
	if u.Scheme == "http" {
		port = "80"
	}
	return u.Hostname() == other.Hostname() && cmp.Or(u.Port(), port) == cmp.Or(other.Port(), port)
}
