package problems

import (
	"net/netip"
	"slices"
	"strings"

	"waypoint/api/machinepb"
	"waypoint/api/notifypb"
	"waypoint/rpc/diagnosis/inventory"
)

// NetworkImpaired is the kind of problems that checkNetwork finds.
const NetworkImpaired Kind = "network-impaired"

// checkNetwork looks for what keeps the containers of a machine from reaching others, or from being reached.
func (s *scan) checkNetwork(m *inventory.Machine) {
	key := keyOf(notifypb.TypeServer, "network", m.Name)
	if m.Row.GetFacts() == nil || s.absence(m.Name) != "" {
		s.unknown(key)
		return
	}
	var found []string
	hold := Reminder
	findsBlocked := func(other *inventory.Machine) bool {
		return s.absence(other.Name) == "" && slices.Contains(other.Row.GetFacts().GetBlockedNodes(), m.Name)
	}
	if slices.ContainsFunc(s.cluster.Machines, findsBlocked) {
		allowed := "the swarm's ports"
		if m.Row.GetMeshAddr() != "" {
			allowed = "the interface waypoint0"
		}
		found = append(found, "other machines do not reach its port 7946/tcp: its firewall must allow "+allowed)
		hold = SlowGrace
	}
	if hidden := m.Row.GetFacts().GetHiddenSubnets(); len(hidden) > 0 {
		found = append(found, "the swarm uses "+strings.Join(hidden, ", ")+", which hides the same addresses of the "+
			"machine's own network from apps")
	}
	if lacksIPv4(m.Row) {
		found = append(found, "it has only IPv6, and containers need IPv4 to reach anything outside of the swarm")
	}
	if len(found) == 0 {
		s.ended(key, "The network of machine "+m.Name+" is fine again", "")
		return
	}
	s.add(&Problem{
		Key:     key,
		Kind:    NetworkImpaired,
		Subject: named("machine", m.Name),
		Title:   "The network of machine " + m.Name + " is impaired",
		Detail:  strings.Join(found, "; "),
		Impact:  "Some connections of its containers fail.",
		Remedy:  `see "When something is wrong" in "waypoint help machines"`,
		Hold:    hold,

		adminOnly: true,
	})
}

// lacksIPv4 reports whether a machine is known to have no IPv4 address besides that of the mesh.
func lacksIPv4(m *machinepb.Machine) bool {
	addrs := m.GetFacts().GetAddrs()
	return len(addrs) > 0 && !slices.ContainsFunc(addrs, func(text string) bool {
		addr, _ := netip.ParseAddr(text) // An invalid address is none of IPv4.
		return addr.Is4() && text != m.GetMeshAddr()
	})
}
