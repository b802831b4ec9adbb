package check

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"waypoint/agent/edge/zone"
	"waypoint/api/apppb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Lookups is where DNS sends visitors, and whether that changes when a server is off.
type Lookups struct {
	// Delegated is true if resolvers ask the cluster's servers for its domain.
	Delegated bool
	// NameServers are the addresses to which the parent zone delegates the domain, if that could be found out.
	NameServers []netip.Addr
	// Hosts has one entry for all names in the cluster's domain, and one for each domain of a user.
	Hosts []Lookup
	// Labels are the names of the sites in the cluster's domain, without the domain.
	Labels []string
}

// Lookup is what DNS says about a host.
type Lookup struct {
	Host  string     // "*.apps.example.com" for the names in the cluster's domain
	App   *apppb.Ref // nil for the names in the cluster's domain
	Addrs []netip.Addr
	// InZone is true if the host, or a name of which it is an alias, is in the cluster's domain.
	InZone bool
	KeptAs string // the name that the servers keep for the host at a DNS provider, or ""
	Advice string // the records that a user's own domain should have
	Err    error
}

// LookUp asks DNS for the hosts of the apps. Unlike Run, it connects to no server.
func (c Checker) LookUp(ctx context.Context) Lookups {
	var checks []func() Lookup
	var result Lookups
	for _, h := range c.Hostnames {
		isLabel := state.IsLabel(h.GetName())
		switch {
		case h.GetUrl() == "", h.GetPath() != "", strings.HasSuffix(h.GetName(), ".localhost"):
		case !isLabel:
			checks = append(checks, func() Lookup { return c.lookUpDomain(ctx, h) })
		case !c.local():
			result.Labels = append(result.Labels, h.GetName())
		}
	}
	if len(result.Labels) > 0 {
		checks = slices.Insert(checks, 0, func() Lookup { return c.lookUpLabel(ctx, result.Labels[0]) })
	}
	var parts task.WaitGroup
	parts.Go(func() { result.Hosts = runAll(checks) })
	if len(checks) > 0 && c.served() {
		parts.Go(func() { result.Delegated = c.delegated(ctx) })
		parts.Go(func() { result.NameServers = c.delegatedAddrs(ctx) })
	}
	parts.Wait()
	return result
}

func (c Checker) lookUpLabel(ctx context.Context, label string) Lookup {
	domain := c.Settings.GetDomain()
	found, err := c.resolve(ctx, label+"."+domain)
	return Lookup{Host: "*." + domain, Addrs: found.addrs, InZone: true, KeptAs: c.keptAs("*."+domain, found), Err: err}
}

func (c Checker) lookUpDomain(ctx context.Context, h *hostnamepb.Hostname) Lookup {
	found, err := c.resolve(ctx, h.GetName())
	inDomain := func(name string) bool { return dns.IsSubDomain(c.Settings.GetDomain(), name) }
	lookup := Lookup{Host: h.GetName(), App: h.GetApp(), Addrs: found.addrs, Err: err}
	lookup.InZone = inDomain(h.GetName()) || slices.ContainsFunc(found.aliases, inDomain)
	lookup.KeptAs = c.keptAs(h.GetName(), found)
	if err == nil && !lookup.InZone && lookup.KeptAs == "" {
		lookup.Advice = c.advice(ctx, h)
	}
	return lookup
}

// delegated reports whether a resolver names the same name servers as the cluster's own zone does.
func (c Checker) delegated(ctx context.Context) bool {
	domain := c.Settings.GetDomain()
	reply, err := c.ask(ctx, c.Resolvers, question(domain, dns.TypeNS, true))
	if err != nil {
		return false
	}
	own := zone.NameServers(c.Nodes, domain)
	return slices.ContainsFunc(nameServers(reply.Answer, domain), func(host string) bool {
		return indexOfHost(own, host) >= 0
	})
}

// delegatedAddrs returns the addresses of the name servers in the parent zone, or nil if DNS fails.
func (c Checker) delegatedAddrs(ctx context.Context) (addrs []netip.Addr) {
	_, servers, _ := c.referral(ctx, c.Settings.GetDomain())
	for _, server := range servers {
		addrs = append(addrs, server.Addrs...)
	}
	return addrs
}
