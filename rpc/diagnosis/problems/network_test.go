package problems

import (
	"strings"
	"testing"

	"waypoint/api/machinepb"
)

func TestTheMeshDoesNotCountAsIPv4(t *testing.T) {
	for addrs, want := range map[string]bool{"": false, "10.197.0.1 2001:db8::1": true, "192.0.2.1 2001:db8::1": false} {
		m := &machinepb.Machine{MeshAddr: "10.197.0.1", Facts: &machinepb.Facts{Addrs: strings.Fields(addrs)}}
		if lacksIPv4(m) != want {
			t.Errorf("with %q, want %v", addrs, want)
		}
	}
}
