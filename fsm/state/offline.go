package state

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/internal/access"
)

// This file says which apps must reach nothing outside, and whether the machines see to that.

// IsOffline reports whether the apps of a workspace must reach nothing outside. They are copies with the
// secrets of apps that still run.
func (tx *Tx) IsOffline(project, workspace string) bool {
	return tx.Bucket().Trial() || isOffline(tx.Fork(project, workspace))
}

func isOffline(fork *projectpb.Fork) bool { return PurposeOf(fork) != ForUsers || fork.GetOffline() }

// HasOffline reports whether the machines' firewalls must keep any workspace offline.
func (tx *Tx) HasOffline() bool {
	return tx.Bucket().Trial() || slices.ContainsFunc(tx.Forks(""), needsFirewall)
}

func needsFirewall(fork *projectpb.Fork) bool {
	return isOffline(fork) && !fork.GetInternalNetworks()
}

// OfflineObstacle says why some Docker engine of the cluster cannot keep containers offline, or returns "".
func (tx *Tx) OfflineObstacle() string {
	if len(tx.Machines()) == 0 {
		return `only machines that "waypoint machine init" has set up can keep apps offline`
	}
	for _, m := range tx.Machines() {
		if !m.GetFacts().GetConfines() && !tx.isLeftOut(m) {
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
	late := slices.IndexFunc(machines, func(m *machinepb.Machine) bool {
		return !m.GetFacts().GetKeepsOffline() && (!tx.isLeftOut(m) || m.GetName() == runner.GetHost())
	})
	switch {
	case late >= 0:
		return lacksOfflineRules(machines[late].GetName())
	case tx.Machine(runner.GetHost()) == nil:
		return lacksOfflineRules(runner.GetHost())
	}
	return tx.OfflineObstacle()
}

// isLeftOut reports whether offline containers do not wait for a machine's rules, so that restore tests go on while it has
// failed, or is on probation after that. LeakyHosts keeps them off it.
func (tx *Tx) isLeftOut(m *machinepb.Machine) bool {
	status := StatusOf(m)
	return tx.Meta().NodeVersion >= 10 && (status.Lost || status.DrainedForFault || m.GetDrain().IsAutomatic())
}

// LeakyHosts returns the machines on which the containers of a workspace might not be offline, although they must. A
// machine's Docker can take containers before, or without, its service.
func (tx *Tx) LeakyHosts(project, workspace string) (hosts []string) {
	if !tx.Bucket().Trial() && !needsFirewall(tx.Fork(project, workspace)) {
		return nil
	}

	for _, m := range tx.Machines() {
		// The last report of a machine that has failed may be older than its rules.
		if !m.GetFacts().GetKeepsOffline() || tx.isLeftOut(m) {
			hosts = append(hosts, m.GetName())
		}
	}
	return hosts
}

// AwaitsOfflineRules reports whether a runner must leave a job in the queue for now. If the rules will never come,
// the job runs, and fails with the reason.
func (tx *Tx) AwaitsOfflineRules(runner *runnerpb.Runner, spec *jobpb.Spec) bool {
	isBehindFirewall := needsFirewall(tx.Fork(spec.GetProject(), spec.GetWorkspace()))
	restores := spec.RestoresWorkspace() && (isBehindFirewall || tx.Bucket().Trial())
	forks := spec.GetOperation() == jobpb.Operation_OPERATION_WORKSPACE_FORK && isBehindFirewall
	return (restores || forks) && tx.OfflineObstacle() == "" && tx.OfflineStartObstacle(runner) != ""
}

// CopyNeedsFirewall reports whether Docker's internal networks cannot keep the copy of a checkpoint offline. Apps can reach
// the servers through relays, and the members of databases cannot.
func CopyNeedsFirewall(c *checkpointpb.Checkpoint) bool { return len(c.GetDatabases()) > 0 }

// OfflineCopyObstacle says why the copy of a checkpoint cannot be kept offline, or returns "". The runner is nil if any may
// make the copy.
func OfflineCopyObstacle(tx *Tx, c *checkpointpb.Checkpoint, runner *runnerpb.Runner) string {
	tx = tx.For(access.Everything())
	switch {
	case tx.Meta().NodeVersion < 8:
		return "that needs release 0.6 on all servers"
	case !CopyNeedsFirewall(c):
		return ""
	case tx.OfflineObstacle() != "":
		return "it has a database block, and " + tx.OfflineObstacle()
	case runner != nil && tx.Machine(runner.GetHost()) == nil:
		return runner.GetHost() + " is no machine of the cluster: add -remote"
	}
	return tx.firewallIsDown()
}

// OfflinePlan says how a user's fork is kept offline. Its zero value stands for a fork that is online.
type OfflinePlan struct {
	Offline, InternalNetworks bool // as in projectpb.Fork
	// Obstacle says why the fork cannot be offline, although it should. Its user must then allow it to be online.
	Obstacle string
}

// PlanOfflineFork plans a fork with the apps and the data of some workspaces. The runner is nil if any may make it.
func PlanOfflineFork(tx *Tx, project string, workspaces []string, runner *runnerpb.Runner) OfflinePlan {
	tx = tx.For(access.Everything())
	all := &checkpointpb.Checkpoint{}
	for _, workspace := range workspaces {
		proto.Merge(all, tx.DraftCheckpoint(project, workspace))
	}

	hasData := len(all.GetVolumes())+len(all.GetDatabases()) > 0
	outside := slices.IndexFunc(all.GetApps(), func(app *checkpointpb.App) bool {
		return tx.Deployment(app.GetDeploymentId()).GetPlugin() != "docker"
	})
	switch {
	case !hasData && (outside >= 0 || len(all.GetApps()) == 0):
		return OfflinePlan{} // Nothing is copied that could hold queued work, so a refusal would protect nothing.
	case outside >= 0:
		return OfflinePlan{Obstacle: "app " + all.GetApps()[outside].GetName() + " does not run in Docker"}
	}

	if obstacle := OfflineCopyObstacle(tx, all, runner); obstacle != "" {
		return OfflinePlan{Obstacle: obstacle}
	}
	return OfflinePlan{Offline: true, InternalNetworks: !CopyNeedsFirewall(all)}
}

// firewallIsDown names a machine for whose firewall an offline fork would have to wait, or returns "".
func (tx *Tx) firewallIsDown() string {
	for _, m := range tx.Machines() {
		if !StatusOf(m).Reachable && !tx.isLeftOut(m) {
			return "machine " + m.GetName() + " is down, and cannot get the firewall rules for that"
		}
	}
	return ""
}

func lacksOfflineRules(host string) string {
	return fmt.Sprintf(`%s lacks the firewall rules that keep apps offline: see "waypoint machine list"`, host)
}
