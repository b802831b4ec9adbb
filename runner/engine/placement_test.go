package engine

import (
	"maps"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestServicesRememberTheirPlacement(t *testing.T) {
	rules := []string{"disk==ssd", "name!=a", "role==manager"}
	s := &Service{}
	s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: append(PinnedTo("1"), PlacementConstraints(rules)...)}
	if got := PlacementOf(&s.Spec); !slices.Equal(got, rules) {
		t.Errorf("the rules are %q", got)
	}
}

func TestNodesGetTheLabelsOfTheirMachines(t *testing.T) {
	node := func(host string, labels map[string]string) swarm.Node {
		n := swarm.Node{Description: swarm.NodeDescription{Hostname: host}}
		n.Spec.Labels = labels
		return n
	}
	changed := withMachineLabels([]swarm.Node{
		node("A.example.com", map[string]string{"own": "x", machineLabel + "old": "x"}),
		node("b", map[string]string{machineLabel + "disk": "hdd"}),
		node("c", nil),
	}, map[string]map[string]string{"a": {"disk": "ssd"}, "b": {"disk": "hdd"}})
	want := map[string]string{"own": "x", machineLabel + "disk": "ssd"}
	if len(changed) != 1 || !maps.Equal(changed[0].Spec.Labels, want) {
		t.Errorf("changed %v", changed)
	}
}
