package machine

import (
	"net/netip"
	"slices"
	"testing"

	"waypoint/api/machinepb"
)

func TestDockerLeavesALostManagerUnlessThatLeads(t *testing.T) {
	wishWith := func(isDown bool) *machinepb.WatchResponse {
		return &machinepb.WatchResponse{
			Settings: &machinepb.Settings{Network: machinepb.Network_NETWORK_MESH},
			Peers: []*machinepb.Peer{
				{Name: "b", Addr: "192.0.2.2", MeshAddr: "10.197.0.2", Down: isDown},
				{Name: "c", Addr: "192.0.2.3", MeshAddr: "10.197.0.3"},
			},
		}
	}
	b, c := netip.MustParseAddr("10.197.0.2"), netip.MustParseAddr("10.197.0.3")

	for name, test := range map[string]struct {
		wasDown bool
		leader  *netip.Addr
		want    []netip.Addr
	}{
		"a follower":         {leader: &c, want: []netip.Addr{b}},
		"the leader":         {leader: &b},
		"an unknown leader":  {},
		"down for some time": {leader: &c, wasDown: true},
	} {
		got := managersToLeave(standingsOf(wishWith(test.wasDown)), wishWith(true), test.leader)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: Docker leaves %v, want %v", name, got, test.want)
		}
	}
}
