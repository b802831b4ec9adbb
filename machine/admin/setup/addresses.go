package setup

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
)

// isPublic reports whether the internet may route to an address.
func isPublic(addr netip.Addr) bool {
	carrierNAT := netip.MustParsePrefix("100.64.0.0/10")
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !carrierNAT.Contains(addr)
}

func parseAddr(text string) netip.Addr {
	addr, _ := netip.ParseAddr(strings.TrimSpace(text)) // An invalid address stands for none.
	return addr
}

func (f *facts) addrs() []netip.Addr {
	if f.network == nil {
		return nil
	}
	return f.network.Addrs
}

// visitedAddr returns the machine's own address at which the packets of visitors arrive, perhaps through NAT.
func (f *facts) visitedAddr() netip.Addr {
	if slices.Contains(f.addrs(), f.sshAddr) && isPublic(f.sshAddr) {
		return f.sshAddr
	}
	public := find(f.addrs(), func(a netip.Addr) bool { return a.Is4() && isPublic(a) })
	return cmp.Or(public, find(f.addrs(), netip.Addr.IsValid))
}

// candidates returns the addresses at which the other machines might reach a machine, the best first. A machine that
// already uses an address keeps it.
func candidates(s *survey, f *facts) []netip.Addr {
	fixed := []netip.Addr{
		s.wishes.Addrs[f.Name],
		parseAddr(s.registered(f.Name).GetAddr()),
	}
	if s.cluster.machineSettings().GetNetwork() != machinepb.Network_NETWORK_MESH {
		fixed = append(fixed, parseAddr(f.docker.info.Swarm.NodeAddr))
	}
	if f.Node != nil {
		fixed = append(fixed, hostOf(f.data.addresses.Self.Addr))
	}
	if !f.serverConfig.generated() {
		fixed = append(fixed, hostOf(f.serverConfig.values["advertise"]), hostOf(f.serverConfig.values["addr"]))
	}
	if addr := find(fixed, netip.Addr.IsGlobalUnicast); addr.IsValid() {
		return []netip.Addr{addr}
	}
	addrs := slices.Clone(f.addrs())
	if isPublic(f.sshAddr) && !slices.Contains(addrs, f.sshAddr) {
		addrs = append(addrs, f.sshAddr) // The machine is behind NAT.
	}
	slices.SortStableFunc(addrs, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	// A machine with more addresses than this has them for other purposes.
	const maxCandidates = 8
	return addrs[:min(len(addrs), maxCandidates)]
}

// failuresAt returns how many attempts to reach a machine at an address have failed.
func (p *Plan) failuresAt(s *survey, m *Machine, addr netip.Addr) (count int) {
	for _, from := range s.all() {
		for _, target := range p.probeTargets(m, addr) {
			if from != m.facts && from.failures[target] != "" {
				count++
			}
		}
	}
	return count
}

// chooseAddresses gives each machine the address at which the others have reached it best. It prefers private
// addresses if all machines have one that works, because traffic between those is usually faster and free.
func (p *Plan) chooseAddresses(s *survey) {
	best := map[*Machine][]netip.Addr{}
	allPrivate := len(s.machines)+len(s.others()) > 1
	for _, m := range p.Machines {
		fewest := -1
		for _, addr := range m.candidates {
			failures := p.failuresAt(s, m, addr)
			if fewest < 0 || failures < fewest {
				fewest, best[m] = failures, nil
			}
			if failures == fewest {
				best[m] = append(best[m], addr)
			}
		}
		// What a firewall has dropped says nothing, so such a machine gets the address that ssh has reached.
		if fewest > 0 && slices.Contains(best[m], m.facts.sshAddr) {
			best[m] = []netip.Addr{m.facts.sshAddr}
		}
		allPrivate = allPrivate && slices.ContainsFunc(best[m], netip.Addr.IsPrivate)
	}
	for _, other := range s.others() {
		allPrivate = allPrivate && !isPublic(parseAddr(other.GetMachine().GetAddr()))
	}
	for _, m := range p.Machines {
		preferred := find(best[m], func(a netip.Addr) bool { return a.Is4() && isPublic(a) })
		if allPrivate {
			preferred = find(best[m], netip.Addr.IsPrivate)
		}
		// Nothing has tested the addresses of a single machine. Behind NAT, it may not reach its own public one.
		if len(s.all()) == 1 && !slices.Contains(m.facts.addrs(), preferred) {
			preferred = netip.Addr{}
		}
		m.Addr = cmp.Or(preferred, find(best[m], netip.Addr.IsValid))
		m.PublicAddr = publicAddr(s, m)
	}
}

// publicAddr returns the address at which visitors reach a machine.
func publicAddr(s *survey, m *Machine) netip.Addr {
	f := m.facts
	configured := f.serverConfig.values["public_addr"]
	if f.Node != nil {
		configured = f.data.addresses.Configured.PublicAddrs
	} else if f.serverConfig.generated() {
		configured = ""
	}
	configured, _, _ = strings.Cut(configured, ",")
	if given := cmp.Or(s.wishes.PublicAddrs[f.Name], parseAddr(configured)); given.IsValid() {
		return given
	}
	// If ssh reaches several machines at one address, that address belongs to a gateway.
	isShared := len(filter(s.all(), func(other *facts) bool { return other.sshAddr == f.sshAddr })) > 1
	switch visited := f.visitedAddr(); {
	case isPublic(visited) && visited.Is4():
		return visited
	case isPublic(f.sshAddr) && !isShared, slices.Contains(f.addrs(), f.sshAddr):
		return f.sshAddr
	}
	return m.Addr
}

// serversToDial returns the running servers of the cluster that a machine of the command must reach.
func (s *survey) serversToDial(from *facts) (nodes []*clusterpb.Node) {
	if s.cluster == nil || !slices.Contains(s.machines, from) {
		return nil
	}
	for _, member := range s.cluster.members {
		node := member.GetNode()
		isOwn := from.Node != nil && from.Node.NodeID == node.GetId()
		isGone := node.GetName() == s.replacedServer() && s.machineOf(node) == nil
		if member.Responds() && !isOwn && !isGone {
			nodes = append(nodes, s.withPresentAddr(node))
		}
	}
	return nodes
}

// withPresentAddr returns a server with the address that its own machine gives. The cluster records a new address only
// some seconds after the server's start.
func (s *survey) withPresentAddr(node *clusterpb.Node) *clusterpb.Node {
	f := s.machineOf(node)
	if f == nil {
		return node
	}
	present := proto.CloneOf(node)
	present.Addr = cmp.Or(f.data.addresses.Self.Addr, node.GetAddr())
	return present
}
