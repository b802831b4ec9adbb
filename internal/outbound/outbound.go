// Package outbound makes connections to addresses that users or other servers have named, and decides where they may
// lead. It must not know what is sent.
package outbound

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

// connectTimeout bounds a dial, and a TLS handshake. Both go on after their request has ended.
const connectTimeout = 30 * time.Second

// The reasons for refusing an address.
var (
	ErrMetadata = errors.New(
		"link-local and metadata addresses are refused, because clouds hand out the machine's credentials there")
	ErrPrivate = errors.New("the address is not public")
)

// Reach says which addresses are allowed. The addresses of clouds' metadata services never are.
type Reach int

const (
	// Public is the public internet.
	Public Reach = iota
	// Private adds private networks and loopback.
	Private
	// LinkLocal adds link-local addresses, such as that of a Podman container's host.
	LinkLocal
)

// Check returns ErrMetadata or ErrPrivate for an address that is out of reach.
func (r Reach) Check(addr netip.Addr) error {
	addr = addr.WithZone("").Unmap()
	if raw := addr.As16(); netip.MustParsePrefix("64:ff9b::/96").Contains(addr) { // NAT64
		addr = netip.AddrFrom4([4]byte(raw[12:]))
	}
	switch {
	case metadata(addr), r < LinkLocal && (addr.IsLinkLocalUnicast() || addr.IsMulticast()):
		return ErrMetadata
	case r == Public && !public(addr):
		return ErrPrivate
	}
	return nil
}

func metadata(addr netip.Addr) bool {
	switch addr.String() {
	case "169.254.169.254", "169.254.170.2", "169.254.170.23", // most clouds; ECS; EKS
		"fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254", // AWS and Google with IPv6
		"100.100.100.200", "168.63.129.16": // Alibaba; Azure
		return true
	}
	return false
}

func public(addr netip.Addr) bool {
	within := func(prefix string) bool { return netip.MustParsePrefix(prefix).Contains(addr) }
	if addr.Is6() {
		return within("2000::/3") && !within("2002::/16") && !within("2001::/32") // these two carry IPv4 addresses
	}
	reserved := []string{"0.0.0.0/8", "100.64.0.0/10", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4"}
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !slices.ContainsFunc(reserved, within)
}

// Dialer checks the address of each connection before it is made, because a name may lead elsewhere than it did before.
func Dialer(check func(netip.Addr) error) *net.Dialer {
	return &net.Dialer{Timeout: connectTimeout, Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		return check(to.Addr())
	}}
}

// Transport returns a transport that connects only to addresses within reach. For Public it uses no proxy, because
// a proxy would connect to addresses that nobody has checked. config may be nil.
func (r Reach) Transport(config *tls.Config) *http.Transport {
	t := &http.Transport{
		DialContext:            Dialer(r.Check).DialContext,
		TLSClientConfig:        config,
		TLSHandshakeTimeout:    connectTimeout,
		IdleConnTimeout:        time.Minute,
		MaxResponseHeaderBytes: 64 << 10,
	}
	if r != Public {
		t.Proxy = http.ProxyFromEnvironment
	}
	return t
}

// Client returns a client that follows no redirects. A redirect would take secrets elsewhere, or end at a login
// page that answers 200.
func Client(transport http.RoundTripper, timeout time.Duration) *http.Client {
	return &http.Client{
		Transport:     transport,
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Explain names the kind of a connection's error. The error's own text is not used, because it may contain the
// URL, or what the other side has sent.
func Explain(err error) string {
	var dns *net.DNSError
	var certificate *tls.CertificateVerificationError
	var errno syscall.Errno
	switch {
	case errors.Is(err, ErrMetadata):
		return ErrMetadata.Error()
	case errors.As(err, &dns):
		return "cannot look up the host: check the URL, and the DNS of the servers"
	case errors.As(err, &certificate):
		return "its certificate has expired, is for another host, or is from a CA that the servers do not trust"
	case errors.As(err, &errno):
		return errno.Error()
	}
	return "the connection ended without a valid answer: check the scheme and the port"
}
