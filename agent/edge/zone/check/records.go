package check

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"waypoint/agent/edge/zone"
	"waypoint/api/clusterpb"
	"waypoint/api/hostnamepb"
)

// delegation compares the records of the parent zone with the records that the cluster needs. It asks the
// parent's own servers, because a resolver would answer with what the cluster itself says.
func (c Checker) delegation(ctx context.Context) (parent string, records []Record) {
	domain := c.Settings.GetDomain()
	wanted := zone.NameServers(c.Nodes, domain)
	parent, found, err := c.referral(ctx, domain)
	var others []Record
	for _, server := range found {
		if indexOfHost(wanted, server.Host) >= 0 {
			continue
		}
		// Some DNS hosts take no addresses below a delegation, so any other name of a server is accepted too.
		i := slices.IndexFunc(wanted, func(w zone.NameServer) bool {
			return len(server.Addrs) > 0 && isSubset(server.Addrs, w.Addrs)
		})
		switch {
		case i < 0:
			others = append(others, Record{
				Name:   domain,
				Type:   "NS",
				Value:  server.Host + ".",
				State:  Wrong,
				Detail: "it is no server of this cluster: delete the record",
			})
		case indexOfHost(found, wanted[i].Host) < 0:
			wanted[i] = server
		}
	}
	var glue []Record
	for _, server := range wanted {
		state := Missing
		var addrs []netip.Addr
		if i := indexOfHost(found, server.Host); i >= 0 {
			state = OK
			addrs = found[i].Addrs
		}
		records = append(records, Record{Name: domain, Type: "NS", Value: server.Host + ".", State: state})
		glue = append(glue, compare(server.Host, server.Addrs, addrs)...)
	}
	return parent, unlessFailed(slices.Concat(records, others, glue), err)
}

// triesDelegation reports whether the user has delegated the domain to the cluster, even if to a former server.
func (c Checker) triesDelegation(ctx context.Context) bool {
	domain := c.Settings.GetDomain()
	_, found, _ := c.referral(ctx, domain) // If the parent zone does not answer, a resolver may still know.
	isOurs := func(server zone.NameServer) bool {
		hasOurAddrs := len(server.Addrs) > 0 && isSubset(server.Addrs, zone.PublicAddrs(c.Nodes...))
		return hasOurAddrs || strings.HasSuffix(server.Host, ".ns."+domain)
	}
	return slices.ContainsFunc(found, isOurs) || c.delegated(ctx)
}

func indexOfHost(servers []zone.NameServer, host string) int {
	return slices.IndexFunc(servers, func(s zone.NameServer) bool { return s.Host == host })
}

// referral returns the zone above a domain, and the name servers to which the zone sends resolvers for the domain.
func (c Checker) referral(ctx context.Context, domain string) (parent string, found []zone.NameServer, err error) {
	parent, servers, err := c.parent(ctx, domain)
	if err != nil {
		return parent, nil, err
	}
	reply, err := c.ask(ctx, servers, question(domain, dns.TypeNS, false))
	if err != nil {
		return parent, nil, err
	}
	for _, host := range nameServers(slices.Concat(reply.Answer, reply.Ns), domain) {
		server := zone.NameServer{Host: host}
		for _, record := range reply.Extra {
			if addr := addrOf(record); addr.IsValid() && hostOf(record.Header().Name) == host {
				server.Addrs = append(server.Addrs, addr)
			}
		}
		if len(server.Addrs) == 0 && !dns.IsSubDomain(domain, host) {
			r, err := c.resolve(ctx, host)
			if err != nil {
				return parent, nil, err
			}
			server.Addrs = r.addrs
		}
		found = append(found, server)
	}
	return parent, found, nil
}

// parent returns the closest zone above a domain, and IP:port of its servers.
func (c Checker) parent(ctx context.Context, domain string) (parent string, servers []string, err error) {
	_, parent, _ = strings.Cut(domain, ".")
	for parent != "" {
		reply, err := c.ask(ctx, c.Resolvers, question(parent, dns.TypeNS, true))
		if err != nil {
			return "", nil, err
		}
		hosts := nameServers(reply.Answer, parent)
		for _, host := range hosts[:min(len(hosts), 3)] {
			r, _ := c.resolve(ctx, host) // An error is ignored, because another host may have an address.
			for _, addr := range r.addrs {
				servers = append(servers, netip.AddrPortFrom(addr, dnsPort).String())
			}
		}
		if len(hosts) > 0 {
			return parent, servers, nil
		}
		_, parent, _ = strings.Cut(parent, ".")
	}
	return "", nil, fmt.Errorf("no domain above %s is in DNS", domain)
}

// wildcard checks the records of a domain for which the servers do not answer.
func (c Checker) wildcard(ctx context.Context) []Record {
	name := "*." + c.Settings.GetDomain()
	wanted := zone.PublicAddrs(c.urlNodes()...)
	if c.atProvider() {
		wanted = zone.PublicAddrs(slices.DeleteFunc(c.urlNodes(), func(n *clusterpb.Node) bool { return !zone.Listed(n) })...)
	}
	// No app has the label "waypoint", so only the wildcard can answer.
	found, err := c.resolve(ctx, cmp.Or(c.Label, hostnamepb.UILabel)+"."+c.Settings.GetDomain())
	records := compare(name, wanted, found.addrs)
	anyServer := slices.ContainsFunc(found.addrs, func(addr netip.Addr) bool { return slices.Contains(wanted, addr) })
	mayBeLoadBalancer := len(found.addrs) > 0 && len(wanted) > 0 && !anyServer
	if mayBeLoadBalancer && c.allForward(ctx, found.addrs) {
		records = nil
		for _, addr := range found.addrs {
			records = append(records, addressRecord(name, addr, OK, "it forwards to the cluster"))
		}
	}
	return unlessFailed(records, err)
}

// allForward reports whether a node of the cluster answers at the public port of each address. At least one node
// must serve URLs.
func (c Checker) allForward(ctx context.Context, addrs []netip.Addr) bool {
	port := c.publicPort(portOf(c.urlNodes()[0].GetUrlAddr()))
	for _, addr := range addrs {
		if _, err := c.member(ctx, netip.AddrPortFrom(addr, port)); err != nil {
			return false
		}
	}
	return true
}

// compare returns the address records that a name should have, and the records that it has but should not.
func compare(name string, wanted, found []netip.Addr) []Record {
	records := []Record{}
	for _, addr := range wanted {
		state := Missing
		if slices.Contains(found, addr) {
			state = OK
		}
		records = append(records, addressRecord(name, addr, state, ""))
	}
	for _, addr := range found {
		if !slices.Contains(wanted, addr) {
			records = append(records, addressRecord(name, addr, Wrong, "delete the record, or see -public-addr"))
		}
	}
	return records
}

// unlessFailed marks all records as unknown if DNS could not be asked.
func unlessFailed(records []Record, err error) []Record {
	if err == nil {
		return records
	}
	for i := range records {
		records[i].State = Unknown
		records[i].Detail = err.Error()
	}
	return records
}

func isSubset(some, all []netip.Addr) bool {
	for _, addr := range some {
		if !slices.Contains(all, addr) {
			return false
		}
	}
	return true
}
