package state

import (
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/internal/placement"
)

// PlacementOf returns what the placement of apps can ask about a machine. Its role is the one that its newest runner
// has reported.
func (tx *Tx) PlacementOf(name string) placement.Machine {
	m := placement.Machine{Name: name, Labels: machinepb.LabelsOf(tx.MachineSettings().GetLabels(), name)}
	for runner := range tx.tables.runners.ascend(tx, primary, nil) { // IDs begin with the time.
		role := runner.GetSwarmRole()
		isInSwarm := role == runnerpb.SwarmRole_SWARM_ROLE_WORKER || role == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
		if runner.GetHost() == name && isInSwarm {
			m.Worker = role == runnerpb.SwarmRole_SWARM_ROLE_WORKER
		}
	}
	return m
}

// ServingInProject lists for each app of a project, in each workspace, the deployment that serves or, if none does,
// the one that commands choose by default.
func (tx *Tx) ServingInProject(project string) (all []*deploymentpb.Deployment) {
	for _, counters := range tx.ProjectCounters(project) {
		if d := tx.DefaultDeployment(counters.GetApp()); d != nil {
			all = append(all, d)
		}
	}
	return all
}

// ZoneOf returns the zone of a machine, or "" if it has none. Zones count since node version 10.
func (tx *Tx) ZoneOf(name string) string {
	if tx.Meta().NodeVersion < 10 {
		return ""
	}
	return strings.ToLower(machinepb.LabelsOf(tx.MachineSettings().GetLabels(), name)[placement.LabelZone])
}
