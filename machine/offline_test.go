package machine

import (
	"testing"

	"waypoint/api/machinepb"
)

func TestTheWishToKeepAppsOfflineReachesTheFirewall(t *testing.T) {
	wish := &machinepb.WatchResponse{KeepOffline: true, ServerPorts: []uint32{9701}, MachineAddrs: []string{"203.0.113.1"}}
	if c := confinementFor(lasting(wish)); c == nil || !c.NewAreOffline {
		t.Errorf("the confinement is %+v", c)
	}
}
