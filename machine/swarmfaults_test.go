package machine

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"waypoint/machine/deadconn"
	"waypoint/test/must"
)

func TestOnlySubnetsThatOverlapARouteAreHidden(t *testing.T) {
	in := func(subnet string) deadconn.Namespace {
		return deadconn.Namespace{Subnets: []netip.Prefix{netip.MustParsePrefix(subnet)}}
	}
	containers := []deadconn.Namespace{in("10.0.9.0/24"), in("10.0.2.0/24"), in("10.0.4.0/24"), in("10.0.9.0/24")}
	routes := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/22"), netip.MustParsePrefix("10.0.9.7/32")}
	if got := hiddenSubnets(containers, routes); !slices.Equal(got, []string{"10.0.2.0/24", "10.0.9.0/24"}) {
		t.Errorf("got %v", got)
	}
}

func TestANodeIsBlockedOnlyIfItStaysReadyAndUnreachable(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer listener.Close()
	open := netip.MustParseAddrPort(listener.Addr().String())
	closed := netip.AddrPortFrom(open.Addr(), 0)
	failures := nodeFailures{}
	for _, interruption := range []map[string]netip.AddrPort{nil, {"b": open}, {"a": open}} {
		failures.findBlocked(t.Context(), interruption)
		for round := 1; round <= blockedAfter; round++ {
			got := failures.findBlocked(t.Context(), map[string]netip.AddrPort{"a": open, "b": closed})
			if slices.Equal(got, []string{"b"}) != (round == blockedAfter) {
				t.Errorf("after %v, round %d finds %v", interruption, round, got)
			}
		}
	}
}
