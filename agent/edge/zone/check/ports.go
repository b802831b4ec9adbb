package check

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/miekg/dns"

	"waypoint/agent/edge/zone"
	"waypoint/agent/edge/zone/probe"
	"waypoint/api/clusterpb"
	"waypoint/fsm/state"
)

// The ports that resolvers use, and browsers without TLS.
const (
	dnsPort  = 53
	httpPort = 80
)

var errStranger = errors.New("something else than this cluster answers")

// ports tries the ports of all servers at their public addresses.
func (c Checker) ports(ctx context.Context) []Port {
	var checks []func() Port
	for _, node := range c.Nodes {
		for _, addr := range zone.PublicAddrs(node) {
			if own := portOf(node.GetUrlAddr()); own != 0 {
				checks = append(checks, func() Port { return c.urlPort(ctx, node, "URLs", netip.AddrPortFrom(addr, c.publicPort(own)), own) })
			}
			if own := portOf(node.GetUrlHttpAddr()); own != 0 {
				public := own
				if c.Settings.GetPublic() != "" {
					public = httpPort
				}
				checks = append(checks, func() Port { return c.urlPort(ctx, node, "redirects", netip.AddrPortFrom(addr, public), own) })
			}
			for _, network := range []string{"udp", "tcp"} {
				if node.GetDnsAddr() != "" && c.served() {
					checks = append(checks, func() Port { return c.dnsPort(ctx, node, network, netip.AddrPortFrom(addr, dnsPort)) })
				}
			}
		}
	}
	return all(checks)
}

// portOf returns the port of host:port, or 0.
func portOf(addr string) uint16 {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}

// publicPort returns the port that visitors use if servers listen on own.
func (c Checker) publicPort(own uint16) uint16 {
	if _, port := state.SplitPublic(c.Settings.GetPublic()); port != "" {
		return portOf(":" + port)
	}
	return own
}

// urlPort tries a port of the URL service, which the node itself has at own.
func (c Checker) urlPort(ctx context.Context, node *clusterpb.Node, service string, addr netip.AddrPort, own uint16) Port {
	found, err := c.member(ctx, addr)
	if err != nil && addr.Port() != own && !c.served() { // visitors may come through a load balancer
		direct := netip.AddrPortFrom(addr.Addr(), own)
		if behind, failure := c.member(ctx, direct); failure == nil {
			addr, found, err = direct, behind, nil
		}
	}
	port := Port{Server: node.GetName(), Service: service, Addr: addr.String(), State: Failed}
	switch {
	case err != nil:
		port.Detail = reason(err)
	case found != node && !slices.Contains(zone.PublicAddrs(found), addr.Addr()):
		port.Detail = "server " + found.GetName() + " answers: see -public-addr"
	case c.served() && node.GetUrlDownAt() != nil:
		port.Detail = "it is left out of the zone: the other servers get no answer at " + node.GetUrlAddr()
	case c.served() && node.GetDrainedAt() != nil:
		port.State, port.Detail = OK, "drained, and left out of the zone"
	case c.served() && addr.Addr().IsPrivate():
		port.State, port.Detail = OK, "a private address: see -public-addr"
	default:
		port.State = OK
	}
	return port
}

// member returns the node that answers at an address.
func (c Checker) member(ctx context.Context, addr netip.AddrPort) (*clusterpb.Node, error) {
	host := "waypoint." + c.Settings.GetDomain()
	node, err := c.visit(ctx, addr, "http://"+host, nil)
	if scheme, _ := state.SplitPublic(c.Settings.GetPublic()); err != nil && scheme == "https" && reason(err) != noAnswer {
		// A proxy may speak only TLS. Its certificate is verified with each host.
		return c.visit(ctx, addr, "https://"+host, &tls.Config{InsecureSkipVerify: true})
	}
	return node, err
}

// visit returns the node that answers for a scheme, host and port at an address.
func (c Checker) visit(ctx context.Context, addr netip.AddrPort, origin string, secure *tls.Config) (*clusterpb.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	id, err := probe.Server(ctx, &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: secure,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c.Dial(ctx, "tcp", addr.String()) },
	}, origin)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(c.Nodes, func(n *clusterpb.Node) bool { return n.GetId() == id }); i >= 0 {
		return c.Nodes[i], nil
	}
	return nil, errStranger
}

// dnsPort asks a server for the zone.
func (c Checker) dnsPort(ctx context.Context, node *clusterpb.Node, network string, addr netip.AddrPort) Port {
	port := Port{Server: node.GetName(), Service: "DNS/" + network, Addr: addr.String(), State: Failed}
	domain := c.Settings.GetDomain()
	switch reply, err := c.exchange(ctx, network, addr.String(), question(domain, dns.TypeNS, false)); {
	case err != nil:
		port.Detail = reason(err)
	case reply.Rcode != dns.RcodeSuccess:
		port.Detail = "the answer is " + dns.RcodeToString[reply.Rcode]
	case !reply.Authoritative || !slices.Contains(nameServers(reply.Answer, domain), zone.NameServers([]*clusterpb.Node{node}, domain)[0].Host):
		port.Detail = errStranger.Error()
	default:
		port.State = OK
	}
	if own := portOf(node.GetDnsAddr()); port.State != OK && own != dnsPort {
		port.Detail += fmt.Sprintf("; the server listens on port %d, and resolvers use only %d", own, dnsPort)
	}
	return port
}
