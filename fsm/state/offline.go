package state

import (
	"fmt"
	"slices"

	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
)

// This file says which apps must reach nothing outside, and whether the machines see to that.

// IsOffline reports whether the apps of a workspace must reach nothing outside. They are restored copies with the
// secrets of apps that still run.
func (tx *Tx) IsOffline(project, workspace string) bool {
	return tx.Bucket().Trial() || PurposeOf(tx.Fork(project, workspace)) != ForUsers
}

// HasOffline reports whether the machines' firewalls must keep any workspace offline.
func (tx *Tx) HasOffline() bool {
	return tx.Bucket().Trial() || slices.ContainsFunc(tx.Forks(""), needsFirewall)
}

func needsFirewall(fork *projectpb.Fork) bool {
	return PurposeOf(fork) != ForUsers && !fork.GetInternalNetworks()
}

// OfflineObstacle says why some Docker engine of the cluster cannot keep containers offline, or returns "".
func (tx *Tx) OfflineObstacle() string {
	if len(tx.Machines()) == 0 {
		return `only machines that "waypoint machine init" has set up can keep apps offline`
	}
	for _, m := range tx.Machines() {
		if !m.GetFacts().GetConfines() {
			return lacksOfflineRules(m.GetName())
		}
	}
	for _, r := range tx.Runners() {
		inSwarm := r.GetSwarmRole() != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED && !r.GetLocal()
		if inSwarm && r.GetState() == runnerpb.State_STATE_ATTACHED && tx.Machine(r.GetHost()) == nil {
			return lacksOfflineRules(r.GetHost())
		}
	}
	return ""
}

// OfflineStartObstacle says why a runner must not start offline containers now, or returns "". The machines get ready
// for these within seconds after HasOffline has become true.
func (tx *Tx) OfflineStartObstacle(runner *runnerpb.Runner) string {
	machines := tx.Machines()
	late := slices.IndexFunc(machines, func(m *machinepb.Machine) bool { return !m.GetFacts().GetKeepsOffline() })
	switch {
	case late >= 0:
		return lacksOfflineRules(machines[late].GetName())
	case tx.Machine(runner.GetHost()) == nil:
		return lacksOfflineRules(runner.GetHost())
	}
	return tx.OfflineObstacle()
}

// AwaitsOfflineRules reports whether a runner must leave a job in the queue for now. If the rules will never come,
// the job runs, and fails with the reason.
func (tx *Tx) AwaitsOfflineRules(runner *runnerpb.Runner, spec *jobpb.Spec) bool {
	restores := spec.RestoresWorkspace() && tx.IsOffline(spec.GetProject(), spec.GetWorkspace())
	rehearses := spec.BeginsRehearsal() && needsFirewall(tx.Fork(spec.GetProject(), spec.GetWorkspace()))
	return (restores || rehearses) && tx.OfflineObstacle() == "" && tx.OfflineStartObstacle(runner) != ""
}

func lacksOfflineRules(host string) string {
	return fmt.Sprintf(`%s lacks the firewall rules that keep apps offline: see "waypoint machine list"`, host)
}
