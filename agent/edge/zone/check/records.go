package check

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"waypoint/agent/edge/zone"
)

// delegation compares the records of the parent zone with those that the cluster needs. It asks the
// parent's own servers: a resolver would answer with what the cluster itself says.
func (c Checker) delegation(ctx context.Context) (parent string, records []Record) {
	domain := c.Settings.GetDomain()
	wanted := zone.NameServers(c.Nodes, domain)
	parent, found, err := c.referral(ctx, domain)
	var others []Record
	for _, server := range found {
		if slices.ContainsFunc(wanted, func(w zone.NameServer) bool { return w.Host == server.Host }) {
			continue
		}
		// Some DNS hosts take no addresses below a delegation. Any other name of a server does as well.
		i := slices.IndexFunc(wanted, func(w zone.NameServer) bool { return len(server.Addrs) > 0 && within(server.Addrs, w.Addrs) })
		if i >= 0 && !slices.ContainsFunc(found, func(f zone.NameServer) bool { return f.Host == wanted[i].Host }) {
			wanted[i] = server
		} else if i < 0 {
			others = append(others, Record{domain, "NS", server.Host + ".", Wrong, "it is no server of this cluster: delete the record"})
		}
	}
	var glue []Record
	for _, server := range wanted {
		state, addrs := Missing, []netip.Addr(nil)
		if i := slices.IndexFunc(found, func(f zone.NameServer) bool { return f.Host == server.Host }); i >= 0 {
			state, addrs = OK, found[i].Addrs
		}
		records = append(records, Record{domain, "NS", server.Host + ".", state, ""})
		glue = append(glue, compare(server.Host, server.Addrs, addrs)...)
	}
	return parent, unlessFailed(slices.Concat(records, others, glue), err)
}

// referral returns the zone above a domain, and the name servers to which that sends resolvers.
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
	for _, parent, _ = strings.Cut(domain, "."); parent != ""; _, parent, _ = strings.Cut(parent, ".") {
		reply, err := c.ask(ctx, c.Resolvers, question(parent, dns.TypeNS, true))
		if err != nil {
			return "", nil, err
		}
		hosts := nameServers(reply.Answer, parent)
		for _, host := range hosts[:min(len(hosts), 3)] {
			r, _ := c.resolve(ctx, host) // another one may have an address
			for _, addr := range r.addrs {
				servers = append(servers, netip.AddrPortFrom(addr, dnsPort).String())
			}
		}
		if len(hosts) > 0 {
			return parent, servers, nil
		}
	}
	return "", nil, fmt.Errorf("no domain above %s is in DNS", domain)
}

// wildcard checks the records of a domain for which the servers do not answer.
func (c Checker) wildcard(ctx context.Context) []Record {
	name, wanted := "*."+c.Settings.GetDomain(), zone.PublicAddrs(c.urlNodes()...)
	r, err := c.resolve(ctx, "waypoint."+c.Settings.GetDomain()) // a label that no app has
	records := compare(name, wanted, r.addrs)
	foreign := !slices.ContainsFunc(r.addrs, func(addr netip.Addr) bool { return slices.Contains(wanted, addr) })
	if len(r.addrs) > 0 && foreign && len(wanted) > 0 {
		own := portOf(c.urlNodes()[0].GetUrlAddr())
		if !slices.ContainsFunc(r.addrs, func(addr netip.Addr) bool {
			_, err := c.member(ctx, netip.AddrPortFrom(addr, c.publicPort(own)))
			return err != nil
		}) {
			records = nil
			for _, addr := range r.addrs {
				records = append(records, addressRecord(name, addr, OK, "it forwards to the cluster"))
			}
		}
	}
	return unlessFailed(records, err)
}

// compare returns the address records that a name should have, and those that it should not.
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
	for i := 0; err != nil && i < len(records); i++ {
		records[i].State, records[i].Detail = Unknown, err.Error()
	}
	return records
}

func within(some, all []netip.Addr) bool {
	return !slices.ContainsFunc(some, func(addr netip.Addr) bool { return !slices.Contains(all, addr) })
}
