package check

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"github.com/miekg/dns"
	"google.golang.org/protobuf/proto"

	"waypoint/agent/edge/zone"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// hosts visits all hostnames that have a URL and are in DNS, but not their paths.
func (c Checker) hosts(ctx context.Context) []Host {
	var checks []func() Host
	for _, h := range c.Hostnames {
		if to, err := url.Parse(h.GetUrl()); err == nil && to.Host != "" && h.GetPath() == "" && !strings.HasSuffix(to.Hostname(), ".localhost") {
			checks = append(checks, func() Host { return c.host(ctx, h, to) })
		}
	}
	return all(checks)
}

func (c Checker) host(ctx context.Context, h *hostnamepb.Hostname, to *url.URL) Host {
	host := Host{URL: h.GetUrl(), App: h.GetApp().GetProject() + "/" + h.GetApp().GetApp(), State: Failed}
	r, err := c.resolve(ctx, to.Hostname())
	switch {
	case err != nil:
		host.Detail = "DNS fails: " + err.Error()
	case len(r.addrs) == 0 && len(r.aliases) > 0:
		host.Detail = "it is an alias of " + r.aliases[len(r.aliases)-1] + ", which has no address"
	case len(r.addrs) == 0:
		host.Detail = "it has no address in DNS"
	default:
		if host.Detail = c.visitAll(ctx, to, r.addrs); host.Detail == "" {
			host.State = OK
		}
	}
	follows := c.served() && slices.ContainsFunc(r.aliases, func(alias string) bool { return dns.IsSubDomain(c.Settings.GetDomain(), alias) })
	if state.IsLabel(h.GetName()) || follows && len(r.addrs) > 0 {
		return host
	}
	// Addresses that are not the servers' and work are a load balancer's. An ALIAS looks like fixed addresses.
	own := len(r.addrs) > 0 && within(r.addrs, zone.PublicAddrs(c.urlNodes()...))
	if host.State == OK && own && c.served() {
		host.Detail = "it has addresses of its own: unless they follow the zone, visitors wait when a machine is off"
		host.Advice = c.advice(ctx, h)
	} else if host.State != OK && (!own || c.served()) {
		host.Advice = c.advice(ctx, h)
	}
	return host
}

// visitAll says which addresses of a URL do not lead to the cluster, and why.
func (c Checker) visitAll(ctx context.Context, to *url.URL, addrs []netip.Addr) string {
	port := portOf(to.Host)
	if port == 0 {
		port = map[string]uint16{"http": httpPort, "https": 443}[to.Scheme]
	}
	var failures, skipped []string
	for _, addr := range addrs {
		at := netip.AddrPortFrom(addr, port)
		_, err := c.visit(ctx, at, to.Scheme+"://"+to.Host, &tls.Config{RootCAs: c.Roots})
		if addr.Is6() && errors.Is(err, syscall.ENETUNREACH) { // this machine has no IPv6
			skipped = append(skipped, at.String()+": "+reason(err))
		} else if err != nil {
			failures = append(failures, at.String()+": "+reason(err))
		}
	}
	if len(skipped) == len(addrs) {
		failures = skipped
	}
	return strings.Join(failures, "; ")
}

// advice says which records an own domain needs.
func (c Checker) advice(ctx context.Context, h *hostnamepb.Hostname) string {
	name, addrs := h.GetName(), join(zone.PublicAddrs(c.urlNodes()...))
	if !c.served() {
		return fmt.Sprintf("Give %s A and AAAA records with the addresses of all servers: %s.", name, addrs)
	}
	target := c.Settings.GetDomain() // for an app without a name in the zone
	for _, other := range c.Hostnames {
		if state.IsLabel(other.GetName()) && other.GetUrl() != "" && other.GetPath() == "" && proto.Equal(other.GetApp(), h.GetApp()) {
			target = other.GetName() + "." + c.Settings.GetDomain()
		}
	}
	if !c.isApex(ctx, name) {
		return fmt.Sprintf("Give %s one record: CNAME %s.", name, target)
	}
	return fmt.Sprintf("%s has no prefix and cannot have a CNAME. If its DNS host offers ALIAS, ANAME or CNAME flattening, point that to %s. "+
		"Otherwise list all servers in A and AAAA records: %s.", name, target, addrs)
}

// isApex reports whether a name is the top of a zone, where other records rule out a CNAME (RFC 1034, 3.6.2).
func (c Checker) isApex(ctx context.Context, name string) bool {
	if strings.Count(name, ".") == 1 {
		return true
	}
	reply, err := c.ask(ctx, c.Resolvers, question(name, dns.TypeNS, true))
	return err == nil && len(nameServers(reply.Answer, name)) > 0
}
