package engine

import (
	"context"
	"maps"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/internal/placement"
	"waypoint/runner/plugin"
)

// The cluster keeps the labels of machines, and the swarm's nodes have copies of them. So the swarm itself follows the
// placement of an app when it replaces a task.
const (
	// machineLabel, followed by the key of a machine's label, is the copy on the machine's node.
	machineLabel = "waypoint.label."

	// Constraints name a label, the host name and the role of a node with these keys.
	labelKey = "node.labels." + machineLabel
	nameKey  = "node.hostname"
	roleKey  = "node.role"
)

// PlacementConstraints returns the constraints with which a service runs only on machines that match the rules.
func PlacementConstraints(rules []string) (all []string) {
	for _, text := range rules {
		rule, _ := placement.Parse(text) // The body's check has refused invalid rules.
		key := labelKey + rule.Key
		switch rule.Key {
		case placement.KeyName:
			key = nameKey
		case placement.KeyRole:
			key = roleKey
		}
		all = append(all, key+rule.Operator()+rule.Value)
	}
	return all
}

// AcrossZones returns the preferences with which the swarm spreads the tasks of a service over zones, and only then over
// machines. The machines without the label count as one zone, so a cluster without it is spread as ever.
func AcrossZones() []swarm.PlacementPreference {
	return []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: labelKey + placement.LabelZone}}}
}

// PlacementOf returns the rules from which PlacementConstraints has made constraints of a service.
func PlacementOf(spec *swarm.ServiceSpec) (rules []string) {
	if spec.TaskTemplate.Placement == nil {
		return nil
	}
	for _, constraint := range spec.TaskTemplate.Placement.Constraints {
		switch {
		case strings.HasPrefix(constraint, labelKey):
			rules = append(rules, strings.TrimPrefix(constraint, labelKey))
		case strings.HasPrefix(constraint, nameKey):
			rules = append(rules, placement.KeyName+strings.TrimPrefix(constraint, nameKey))
		case strings.HasPrefix(constraint, roleKey):
			rules = append(rules, placement.KeyRole+strings.TrimPrefix(constraint, roleKey))
		}
	}
	return rules
}

// MachineOf describes a node for the rules of a placement, with the labels that the node has now.
func MachineOf(n swarm.Node) placement.Machine {
	m := placement.Machine{
		Name:   n.Description.Hostname,
		Worker: n.Spec.Role == swarm.NodeRoleWorker,
		Labels: map[string]string{},
	}
	for name, value := range n.Spec.Labels {
		if key, ok := strings.CutPrefix(name, machineLabel); ok {
			m.Labels[key] = value
		}
	}
	return m
}

// LabelsOfHost picks the labels of a host from the result of plugin.Labels. Docker reports the host's name with its
// domain if the machine is set up that way.
func LabelsOfHost(all map[string]map[string]string, host string) map[string]string {
	host = strings.ToLower(host)
	if labels, found := all[host]; found {
		return labels
	}
	short, _, _ := strings.Cut(host, ".")
	return all[short]
}

// LabelMachines gives each node the labels of its machine. It reads and writes in the same order as LabelWriters, so
// that it never undoes the work of a job that has newer labels.
func (m Managers) LabelMachines(ctx context.Context, labels plugin.Labels) error {
	const maxRounds = 20
	for range maxRounds {
		nodes, err := m.NodesPromptly(ctx)
		if err != nil {
			return err
		}
		wanted, err := labels(ctx)
		if err != nil {
			return err
		}
		changed := withMachineLabels(nodes, wanted)
		if len(changed) == 0 {
			return nil
		}
		if err := m.updateNodes(ctx, changed); err != nil {
			return err
		}
	}
	return errs.New(errs.Unavailable, "give the nodes of the swarm the labels of their machines: they keep changing")
}

// withMachineLabels returns the nodes whose labels must change, with their new labels.
func withMachineLabels(nodes []swarm.Node, wanted map[string]map[string]string) (changed []swarm.Node) {
	for _, n := range nodes {
		labels := map[string]string{}
		maps.Copy(labels, n.Spec.Labels)
		maps.DeleteFunc(labels, func(name, _ string) bool { return strings.HasPrefix(name, machineLabel) })
		for key, value := range LabelsOfHost(wanted, n.Description.Hostname) {
			labels[machineLabel+key] = value
		}
		if !maps.Equal(labels, n.Spec.Labels) {
			n.Spec.Labels = labels
			changed = append(changed, n)
		}
	}
	return changed
}
