package setup

import (
	"fmt"
	"net/netip"
	"slices"
)

// networkNotes returns what the user should know about the network of a machine, although the setup can go on.
func (p *Plan) networkNotes(s *survey, m *Machine) (notes []string) {
	f := m.facts
	note := func(needed bool, format string, args ...any) {
		if needed {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	note(f.hasOnlyIPv6(), "%s has only IPv6. Containers need IPv4 to reach anything outside of the swarm.", m.Name)
	note(p.allowsMesh(m) && f.platform.savedRules == "", `Add "iptables -I INPUT -i %s -j ACCEPT" to whatever loads `+
		"the firewall rules of %s, or its containers are cut off after a reboot.", meshInterface, m.Name)

	// Behind NAT, only ssh shows that the provider has given the machine another address.
	mayHaveMoved := isPublic(f.sshAddr) && f.sshAddr.Is4() == m.PublicAddr.Is4() && f.sshAddr != m.PublicAddr &&
		!slices.Contains(f.addrs(), m.PublicAddr)
	note(mayHaveMoved && f.Node != nil && !s.wishes.PublicAddrs[m.Name].IsValid(),
		"Visitors of %[1]s are sent to %[2]s, but ssh reaches it at %[3]s. If its address has changed, "+
			"pass -public-addr=%[1]s=%[3]s.", m.Name, m.PublicAddr, f.sshAddr)
	if change := p.publicChangeOf(s, m); change != nil {
		isInUse := change.old == m.Addr || change.old == hostOf(f.data.addresses.Self.Addr)
		note(isInUse && isPublic(change.old) && !slices.Contains(f.addrs(), change.old),
			`The other machines still look for %s at %s. If that address is gone, `+
				`follow "New addresses" in "waypoint help recovery".`, m.Name, change.old)
	}

	for _, pool := range s.swarmPools() {
		route := f.overlap(pool)
		note(route.IsValid() && !p.MovesSwarm && !route.Overlaps(p.meshPrefix),
			"%s uses %s, which overlaps the swarm's addresses %s, so some apps may not reach that network. "+
				`See "waypoint help machines".`, m.Name, route, pool)
	}
	return notes
}

func (f *facts) hasOnlyIPv6() bool {
	return len(f.addrs()) > 0 && !slices.ContainsFunc(f.addrs(), netip.Addr.Is4)
}

// swarmPools returns the pools from which the existing swarm takes its subnets, if ssh has reached a manager.
func (s *survey) swarmPools() []netip.Prefix {
	for _, f := range s.all() {
		if pools := f.docker.info.Swarm.Cluster.DefaultAddrPool; len(pools) > 0 {
			return pools
		}
	}
	return nil
}
