package drain

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestPlacementLimitsWhereInstancesMove(t *testing.T) {
	var nodes []swarm.Node
	for _, name := range []string{"a", "b", "paused"} {
		n := swarm.Node{ID: name, Description: swarm.NodeDescription{Hostname: name}}
		n.Status.State = swarm.NodeStateReady
		n.Spec.Availability = swarm.NodeAvailabilityActive
		nodes = append(nodes, n)
	}
	nodes[2].Spec.Availability = swarm.NodeAvailabilityPause
	for rule, want := range map[string][2]bool{
		"name == a":      {true, false},
		"name != a":      {false, true},
		"name != b":      {true, false},
		"name != paused": {true, true},
	} {
		if here, elsewhere := whereAllowed([]string{rule}, nodes, "a"); [2]bool{here, elsewhere} != want {
			t.Errorf("%s: here %t, elsewhere %t", rule, here, elsewhere)
		}
	}
}
