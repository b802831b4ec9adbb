package machine

import (
	"slices"
	"testing"

	"waypoint/api/machinepb"
	"waypoint/rpc/diagnosis/inventory"
	"waypoint/rpc/machine/trial"
	"waypoint/rpc/rpctest"
)

func TestAMachineBehindNATDoesNotCallItsOutsideAddress(t *testing.T) {
	tx := rpctest.New(t).Store.Read()
	for addr, want := range map[string][]string{"10.0.0.1": {"10.0.0.1:9707"}, "203.0.113.1": nil} {
		row := &machinepb.Machine{Addr: addr, Facts: &machinepb.Facts{Addrs: []string{"10.0.0.1"}}}
		planned := trial.Machine{Copies: true}
		planPorts(tx, &inventory.Machine{Row: row}, &planned)
		if !slices.Equal(planned.OwnPorts, want) {
			t.Errorf("at %s, it calls %v, want %v", addr, planned.OwnPorts, want)
		}
	}
}
