// Package lifecycle plans the upgrade, the removal and the replacement of machines, and the recovery of a cluster from
// its last machine. A plan says what will be done and what will be lost, or refuses and says what to do instead.
//
// The package does no I/O. It must not know ssh, connections or flags, except in the sentences of its plans.
package lifecycle

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
)

// Cluster is what the servers have said about their cluster.
type Cluster struct {
	Machines  []*machinepb.Status
	Checks    []*machinepb.Check
	Members   []*clusterpb.Member
	Runners   []*runnerpb.Runner
	Apps      []*deploymentpb.AppStatus
	Problems  []*deploymentpb.Problem
	Databases []*databasepb.Status
	Volumes   []*volumepb.Volume
}

// Machine returns the machine with a name, or nil.
func (c *Cluster) Machine(name string) *machinepb.Status {
	for _, status := range c.Machines {
		if status.GetMachine().GetName() == name {
			return status
		}
	}
	return nil
}

// Member returns the server with a name, or nil.
func (c *Cluster) Member(name string) *clusterpb.Member {
	for _, member := range c.Members {
		if member.GetNode().GetName() == name {
			return member
		}
	}
	return nil
}

// Runner returns the connected runner of a machine, or nil. Runners inside of commands do not count.
func (c *Cluster) Runner(host string) *runnerpb.Runner {
	for _, r := range c.Runners {
		if r.GetHost() == host && isConnected(r) {
			return r
		}
	}
	return nil
}

// Manager returns a connected runner whose engine manages the swarm, and which is on none of the named machines. It
// returns nil if there is none.
func (c *Cluster) Manager(except ...string) *runnerpb.Runner {
	for _, r := range c.Runners {
		isManager := r.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
		if isManager && isConnected(r) && !slices.Contains(except, r.GetHost()) {
			return r
		}
	}
	return nil
}

// HasSwarm reports whether the runners keep their Docker engines in a swarm.
func (c *Cluster) HasSwarm() bool {
	return slices.ContainsFunc(c.Runners, func(r *runnerpb.Runner) bool {
		return r.GetSwarmRole() != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED
	})
}

// IsDrained reports whether a machine has no work, and stays so until an admin resumes it.
func (c *Cluster) IsDrained(name string) bool {
	drain := c.Machine(name).GetMachine().GetDrain()
	return drain.GetReason() == machinepb.Drain_REASON_MANUAL && drain.GetPhase() == machinepb.Drain_PHASE_DRAINED
}

// findings returns what happens if a machine goes off.
func (c *Cluster) findings(name string) []*machinepb.Finding {
	for _, check := range c.Checks {
		if check.GetMachine() == name {
			return check.GetFindings()
		}
	}
	return nil
}

// storage returns what the instances of an app write to, or nil.
func (c *Cluster) storage(ref *apppb.Ref) *deploymentpb.Storage {
	for _, app := range c.Apps {
		if proto.Equal(app.GetDeployment().GetApp(), ref) {
			return app.GetDeployment().GetStorage()
		}
	}
	return nil
}

func isConnected(r *runnerpb.Runner) bool {
	return r.GetState() == runnerpb.State_STATE_ATTACHED && !r.GetLocal()
}
