// Package list says of each machine what it is for, what runs on it, and what needs attention.
//
// It must not know the state or the caller: it gets a description of the cluster.
package list

import (
	"net"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/rpc/diagnosis/inventory"
	"waypoint/rpc/diagnosis/problems"
)

// Machines returns the status of each machine, in the order of the cluster's machines. The caller may change the
// results.
func Machines(c *inventory.Cluster) []*machinepb.Status {
	workloads := workloadsByMachine(c)
	var all []*machinepb.Status
	for _, m := range c.Machines {
		all = append(all, &machinepb.Status{
			Machine:    rowOf(m),
			Registered: m.Row != nil,
			Up:         m.Up(),
			Roles:      roles(m),
			Releases:   releases(m),
			Workloads:  workloads[m.Name],
			Problems:   problems.OfMachine(c, m),
			Labels:     m.Labels,
		})
	}
	return all
}

// rowOf returns a copy of a machine's row. For a machine that is not registered, it returns what its server knows.
func rowOf(m *inventory.Machine) *machinepb.Machine {
	if m.Row != nil {
		return proto.CloneOf(m.Row)
	}
	row := &machinepb.Machine{Name: m.Name}
	if m.Server != nil {
		row.Server = m.Server.Name
		row.Addr, _, _ = net.SplitHostPort(m.Server.Addr)
		row.PublicAddrs = m.Server.PublicAddrs
	}
	return row
}

func roles(m *inventory.Machine) (all []string) {
	if m.Server != nil && m.Server.Leader {
		all = append(all, "leader")
	} else if m.Server != nil {
		all = append(all, "server")
	}
	switch m.SwarmRole() {
	case runnerpb.SwarmRole_SWARM_ROLE_MANAGER:
		all = append(all, "manager")
	case runnerpb.SwarmRole_SWARM_ROLE_WORKER:
		all = append(all, "worker")
	}
	if m.Row.GetSpare() {
		all = append(all, "spare")
	}
	return all
}

func releases(m *inventory.Machine) map[string]string {
	all := map[string]string{}
	if m.Server != nil {
		all["server"] = m.Server.Release
	}
	if m.Runner != nil {
		all["runner"] = m.Runner.Release
	}
	if build := m.Row.GetFacts().GetBuild(); build != nil {
		all["machine service"] = build.GetRelease()
	}
	return all
}

func workloadsByMachine(c *inventory.Cluster) map[string][]*machinepb.Workload {
	all := map[string][]*machinepb.Workload{}
	for _, app := range c.Apps {
		counts := map[string]uint32{}
		for _, instance := range app.Instances {
			counts[instance.Machine]++
		}
		if app.Untracked && app.Home != "" && app.Replicas > 0 {
			counts[app.Home] = uint32(app.Replicas)
		}
		for machine, count := range counts {
			all[machine] = append(all[machine], &machinepb.Workload{Kind: "app", App: app.Ref, Instances: count})
		}
	}
	for _, db := range c.Databases {
		for _, member := range db.Members {
			workload := &machinepb.Workload{Kind: "database", App: db.Ref, Role: "down"}
			if member.Serves() {
				workload.Role = member.Role
			} else if member.Connected {
				workload.Role = "not serving"
			}
			if member.Connected {
				workload.Instances = 1
			}
			all[member.Machine] = append(all[member.Machine], workload)
		}
	}
	for _, volume := range c.Volumes {
		if volume.Copies == nil {
			all[volume.Machine] = append(all[volume.Machine], &machinepb.Workload{Kind: "volume", App: volume.Ref})
		}
		for _, holder := range volume.Copies.GetHolders() {
			workload := &machinepb.Workload{Kind: "volume", App: volume.Ref, Role: holderRole(volume.Copies, holder)}
			all[holder.GetMachine()] = append(all[holder.GetMachine()], workload)
		}
	}
	return all
}

func holderRole(v *copiespb.Volume, holder *copiespb.Holder) string {
	switch {
	case holder.GetMachine() == v.GetWriter():
		return "writer"
	case holder.GetLeaving():
		return "copy to delete"
	case slices.Contains(v.GetConfirmers(), holder.GetMachine()):
		return "copy"
	}
	return "copy that is behind"
}
