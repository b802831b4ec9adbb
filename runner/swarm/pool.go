package swarm

import (
	"net/netip"
	"slices"
)

// choosePool returns the pool from which a new swarm takes the subnets of its networks. A container cannot reach an
// outside address that is in one of its own subnets, so the pool overlaps none of the used networks if that is possible.
func choosePool(used []netip.Prefix) netip.Prefix {
	pools := candidatePools()
	for _, pool := range pools {
		if !slices.ContainsFunc(used, pool.Overlaps) {
			return pool
		}
	}
	return pools[0] // The machine services report the subnets that hide a route.
}

// candidatePools returns the pools that a swarm may have, the best first.
func candidatePools() (pools []netip.Prefix) {
	// The start of 10.0.0.0/8 comes late, because people choose it for networks that they attach later, or that only
	// the provider's router knows. The shared addresses of RFC 6598 are for machines that route all of 10.0.0.0/8.
	ranges := []struct{ first, from, to int }{{10, 80, 256}, {10, 0, 80}, {100, 64, 128}}
	for _, bits := range []int{12, 16} {
		for _, r := range ranges {
			for second := r.from; second < r.to; second += 1 << (16 - bits) {
				pools = append(pools, netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(r.first), byte(second)}), bits))
			}
		}
	}
	return pools
}

// parseNetworks reads networks and single addresses, and ignores other texts.
func parseNetworks(texts []string) (networks []netip.Prefix) {
	for _, text := range texts {
		if network, err := netip.ParsePrefix(text); err == nil {
			networks = append(networks, network)
		} else if addr, err := netip.ParseAddr(text); err == nil {
			networks = append(networks, netip.PrefixFrom(addr, addr.BitLen()))
		}
	}
	return networks
}
