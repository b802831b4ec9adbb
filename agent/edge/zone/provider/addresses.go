package provider

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// addressSet is one update of the A and AAAA records of a name.
//
// The cluster owns a record if it has the address of a member, or if a TXT record next to it says so. That ownership
// record is added before the address and removed after it. So any later leader recognizes the address of a server
// that has moved or left, wherever an update was interrupted.
type addressSet struct {
	provider  *Provider
	name      string
	clusterID string

	present map[netip.Addr]record
	claimed []netip.Addr // the addresses that have an ownership record
}

// update takes the addresses of all servers, and of those that are up. It does all that is safe, and returns the
// first reason why the name does not have exactly the latter.
func (s *addressSet) update(ctx context.Context, members, up []netip.Addr) (failure error) {
	if err := s.read(ctx); err != nil {
		return err
	}
	var own, foreign []netip.Addr
	for addr := range s.present {
		if slices.Contains(members, addr) || slices.Contains(s.claimed, addr) {
			own = append(own, addr)
		} else {
			foreign = append(foreign, addr)
		}
	}
	var conflict error
	if len(foreign) > 0 {
		conflict = fmt.Errorf("%s has the address %s, which is not this cluster's: delete that record, "+
			"or take the name out of dns_names", s.name, slices.MinFunc(foreign, netip.Addr.Compare))
		if len(own) == 0 {
			return conflict // More addresses would take a share of another site's visitors.
		}
	}
	for _, addr := range slices.Concat(up, own) {
		failure = cmp.Or(failure, s.ensure(ctx, addr))
	}
	for _, addr := range own {
		if !slices.Contains(up, addr) {
			failure = cmp.Or(failure, s.withdraw(ctx, addr, up))
		}
	}
	for _, addr := range s.claimed {
		if !s.has(addr) && !slices.Contains(members, addr) {
			failure = cmp.Or(failure, s.provider.remove(ctx, s.ownership(addr)))
		}
	}
	return cmp.Or(failure, conflict)
}

func (s *addressSet) read(ctx context.Context) error {
	records, err := s.provider.list(ctx, s.name)
	if err != nil {
		return err
	}
	s.present = map[netip.Addr]record{}
	for _, r := range records {
		if r.kind == "CNAME" {
			return fmt.Errorf("%s has a CNAME record: delete it, or take the name out of dns_names", s.name)
		}
		if addr, err := netip.ParseAddr(r.value); err == nil && r.kind == typeOf(addr) {
			s.present[addr] = r
		}
	}
	records, err = s.provider.list(ctx, s.ownershipName())
	for _, r := range records {
		_, text, _ := strings.Cut(r.value, ",address=")
		if addr, err := netip.ParseAddr(text); err == nil && r == s.ownership(addr) {
			s.claimed = append(s.claimed, addr)
		}
	}
	return err
}

// ensure adds the ownership record of an address and then the address, unless they exist.
func (s *addressSet) ensure(ctx context.Context, addr netip.Addr) error {
	if !slices.Contains(s.claimed, addr) {
		if err := s.provider.add(ctx, s.ownership(addr)); err != nil {
			return err
		}
		s.claimed = append(s.claimed, addr)
	}
	if !s.has(addr) {
		r := record{s.name, typeOf(addr), addr.String()}
		if err := s.provider.add(ctx, r); err != nil {
			return err
		}
		s.present[addr] = r
	}
	return nil
}

// withdraw removes an address, but only if a record of the same type leads to a server that is up. Resolvers
// remember an empty answer much longer than an address.
func (s *addressSet) withdraw(ctx context.Context, addr netip.Addr, up []netip.Addr) error {
	replaces := func(other netip.Addr) bool { return other.Is4() == addr.Is4() && s.has(other) }
	if !slices.ContainsFunc(up, replaces) {
		return fmt.Errorf("%s keeps the address %s, because no server that is up has an %s record: see public_addr",
			s.name, addr, typeOf(addr))
	}
	if err := s.provider.remove(ctx, s.present[addr]); err != nil {
		return err
	}
	delete(s.present, addr)
	return nil
}

func (s *addressSet) has(addr netip.Addr) bool { return s.present[addr] != record{} }

func (s *addressSet) ownership(addr netip.Addr) record {
	return record{s.ownershipName(), "TXT", "cluster=" + s.clusterID + ",address=" + addr.String()}
}

func (s *addressSet) ownershipName() string {
	if domain, ok := strings.CutPrefix(s.name, "*."); ok {
		return "_waypoint-wildcard." + domain
	}
	return "_waypoint." + s.name
}

func typeOf(addr netip.Addr) string {
	if addr.Is4() {
		return "A"
	}
	return "AAAA"
}
