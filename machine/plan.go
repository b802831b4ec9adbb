package machine

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"waypoint/api/machinepb"
	"waypoint/machine/firewall"
	"waypoint/machine/mesh"
)

// minPrefixBits keeps a mistake in the settings from routing much of the machine's traffic into the mesh.
const minPrefixBits = 16

// plan is the network that the cluster wants, in a form that holds nothing but valid addresses, keys and ports.
type plan struct {
	network   machinepb.Network
	mesh      mesh.Config  // unset unless network is NETWORK_MESH; it lacks the peers that have no key yet
	addrs     []netip.Addr // the addresses of all machines, outside of the mesh
	deposed   []netip.Addr // the addresses of the deposed peers, outside of the mesh and in it
	lost      []netip.Addr // the same for those of them with which the cluster has no contact
	isolated  []netip.Addr // the same for the isolated peers
	closedUDP []uint16     // the ports that containers publish although they may not
}

// planFor validates what the cluster wants. The service runs as root, so it trusts no text to be what it should be.
func planFor(wish *machinepb.WatchResponse) (plan, error) {
	own, err := parseAddr(wish.GetMachine().GetAddr())
	if err != nil {
		return plan{}, fmt.Errorf("this machine: %w", err)
	}
	p := plan{network: wish.GetSettings().GetNetwork(), addrs: []netip.Addr{own}}
	p.closedUDP = validPorts(wish.GetClosedUdpPorts())
	for _, peer := range wish.GetPeers() {
		addr, err := parseAddr(peer.GetAddr())
		if err != nil {
			return plan{}, fmt.Errorf("machine %q: %w", peer.GetName(), err)
		}
		p.addrs = append(p.addrs, addr)
		both := []netip.Addr{addr}
		if inMesh, err := parseAddr(peer.GetMeshAddr()); err == nil {
			both = append(both, inMesh)
		}
		if peer.GetDeposed() {
			p.deposed = append(p.deposed, both...)
		}
		if peer.GetDeposed() && peer.GetDown() {
			p.lost = append(p.lost, both...)
		}
		if peer.GetIsolated() {
			p.isolated = append(p.isolated, both...)
		}
	}
	switch p.network {
	case machinepb.Network_NETWORK_UNSPECIFIED, machinepb.Network_NETWORK_NONE:
		return p, nil
	case machinepb.Network_NETWORK_MESH:
		p.mesh, err = meshFor(wish, p.addrs)
		return p, err
	}
	return plan{}, fmt.Errorf("this release does not know the network %d: upgrade this machine", p.network)
}

// meshFor returns the mesh of a wish. Outside has the address of this machine, followed by those of the peers.
func meshFor(wish *machinepb.WatchResponse, outside []netip.Addr) (mesh.Config, error) {
	prefix, err := parsePrefix(wish.GetSettings().GetMeshPrefix())
	if err != nil {
		return mesh.Config{}, err
	}
	if slices.ContainsFunc(outside, prefix.Contains) {
		return mesh.Config{}, fmt.Errorf("the mesh's prefix %s contains a machine's own address", prefix)
	}
	port := wish.GetSettings().GetMeshPort()
	if port == 0 || port > math.MaxUint16 {
		return mesh.Config{}, fmt.Errorf("%d is not a port", port)
	}
	own, err := parseAddr(wish.GetMachine().GetMeshAddr())
	if err != nil || !prefix.Contains(own) {
		return mesh.Config{}, fmt.Errorf("this machine has no address in %s", prefix)
	}
	cfg := mesh.Config{Addr: netip.PrefixFrom(own, prefix.Bits()), Outside: outside[0], Port: uint16(port)}
	for i, peer := range wish.GetPeers() {
		if len(peer.GetPublicKey()) == 0 {
			continue
		}
		if err := addPeer(&cfg, peer, outside[i+1]); err != nil {
			return mesh.Config{}, fmt.Errorf("machine %q: %w", peer.GetName(), err)
		}
	}
	return cfg, nil
}

func addPeer(cfg *mesh.Config, peer *machinepb.Peer, outside netip.Addr) error {
	if len(peer.GetPublicKey()) != len(mesh.Key{}) {
		return errors.New("its key is not one of WireGuard")
	}
	key := mesh.Key(peer.GetPublicKey())
	addr, err := parseAddr(peer.GetMeshAddr())
	if err != nil || !cfg.Addr.Contains(addr) {
		return fmt.Errorf("it has no address in %s", cfg.Addr.Masked())
	}
	isSame := func(other mesh.Peer) bool { return other.Addr == addr || other.Key == key }
	if addr == cfg.Addr.Addr() || slices.ContainsFunc(cfg.Peers, isSame) {
		return errors.New("another machine has the same key or the same address in the mesh")
	}
	cfg.Peers = append(cfg.Peers, mesh.Peer{Name: peer.GetName(), Key: key, Addr: addr, Outside: outside})
	return nil
}

// parseAddr parses the address of one machine. It refuses zones, which may be any text.
func parseAddr(text string) (netip.Addr, error) {
	addr, err := netip.ParseAddr(text)
	if err != nil || addr.Zone() != "" || addr.Unmap().IsUnspecified() || addr.IsMulticast() {
		return netip.Addr{}, fmt.Errorf("%.64q is not the IP address of a machine", text)
	}
	return addr.Unmap(), nil
}

func parsePrefix(text string) (netip.Prefix, error) {
	prefix, err := netip.ParsePrefix(text)
	addr := prefix.Addr()
	if err != nil || !addr.Is4() || !addr.IsGlobalUnicast() || prefix.Bits() < minPrefixBits {
		return netip.Prefix{}, fmt.Errorf("the mesh's prefix %.64q is not an IPv4 network of at most /%d",
			text, minPrefixBits)
	}
	return prefix.Masked(), nil
}

// rules returns the firewall rules. Members are the addresses outside of the mesh that the swarm uses today. As long as
// it uses any, it is a swarm from before the mesh or is moving into it, and needs the machines' own addresses.
func (p plan) rules(members []netip.Addr) firewall.Rules {
	rules := firewall.Rules{Deposed: p.deposed, Lost: p.lost, Isolated: p.isolated, ClosedUDP: p.closedUDP}
	hasMesh := p.network == machinepb.Network_NETWORK_MESH
	if hasMesh {
		rules.Interface = mesh.Interface
		rules.Prefix = p.mesh.Addr.Masked()
	}
	if !hasMesh || len(members) > 0 {
		rules.Members = slices.Concat(p.addrs, members)
		slices.SortFunc(rules.Members, netip.Addr.Compare)
		rules.Members = slices.Compact(rules.Members)
	}
	return rules
}
