package swarm

import (
	"net/netip"
	"strings"
	"testing"
)

func TestNetworksOfTheSwarmAreElsewhere(t *testing.T) {
	for addr, want := range map[string]string{
		"10.0.1.7": "10.128.0.0/9", "10.127.255.255": "10.128.0.0/9", "10.200.0.1": "10.0.0.0/9", "192.168.1.2": "10.0.0.0/9", "fd00::1": "10.0.0.0/9",
		// The address toward the servers comes first, and then the one in the mesh.
		"10.0.1.7 10.197.0.1": "10.128.0.0/9", "192.168.1.2 10.197.0.1": "10.0.0.0/9", "192.168.1.2 10.1.0.1": "10.128.0.0/9",
	} {
		if got := networksFor(strings.Fields(addr)...); got != netip.MustParsePrefix(want) {
			t.Errorf("the networks for %s are in %s", addr, got)
		}
	}
}
