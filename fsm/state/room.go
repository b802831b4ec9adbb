package state

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state/handover"
)

// leastMemory is what an instance counts as until it has been measured, and also if it uses less.
const leastMemory = 64 << 20

// PlansMemory reports whether the cluster sets memory aside for a deployment when it chooses the writers of volumes.
// The other deployments count only through the available memory that machines report.
func PlansMemory(d *deploymentpb.Deployment) bool {
	return d.GetDemands().GetMemoryBytes() > 0 || len(d.GetStorage().GetMountedCopies()) > 0
}

// MovesMemory reports whether the instances of a deployment start on other machines if theirs is lost.
func MovesMemory(d *deploymentpb.Deployment) bool {
	storage := d.GetStorage()
	isBound := storage.GetTiedBy() != "" || (len(storage.GetMountedCopies()) == 0 && len(storage.GetVolumes()) > 0)
	return d.GetPlugin() == "docker" && d.GetHost() == "" && !isBound
}

// instanceMemory returns how many bytes to set aside for one instance of a deployment.
func instanceMemory(d *deploymentpb.Deployment) int64 {
	return handover.Bounded(max(d.GetDemands().GetMemoryBytes(), d.GetUsedMemoryBytes(), leastMemory))
}

// demandOf returns what an app with these current deployments needs on the writer of its volumes. One deployment
// replaces the other, so the larger one counts.
func demandOf(current []*deploymentpb.Deployment) (demand handover.Demand) {
	for _, d := range current {
		instances := min(int64(d.GetInstances()), 1<<14) // The product must not overflow.
		demand.Volumes = append(demand.Volumes, d.GetStorage().GetMountedCopies()...)
		demand.Bytes = max(demand.Bytes, handover.Bounded(uint64(instances*instanceMemory(d))))
	}
	return demand
}

// memoryOfMachines returns by name what the machines have left when each app has what it uses or reserves. An app
// counts on the next writer of its volumes as soon as that is chosen, long before that machine reports it.
func (tx *Tx) memoryOfMachines() map[string]handover.Space {
	memory := map[string]handover.Space{}
	for _, m := range tx.Machines() {
		size := handover.Bounded(m.GetFacts().GetMemoryBytes())
		free := handover.Bounded(m.GetFacts().GetMemoryAvailableBytes()) + handover.Bounded(m.GetPlannedMemoryBytes())
		memory[m.GetName()] = handover.Space{Size: size, Free: min(free, size)}
	}
	seen := map[string]bool{}
	for _, d := range tx.Deployments(nil, false, 0) {
		app := string(key{}.ref(d.GetApp()))
		if PlansMemory(d) && !seen[app] {
			seen[app] = true
			tx.setAside(memory, d.GetApp())
		}
	}
	return memory
}

// setAside takes what an app needs from the memory of its machines.
func (tx *Tx) setAside(memory map[string]handover.Space, app *apppb.Ref) {
	demand := demandOf(tx.currentDeployments(app, tx.Deployments(app, false, 0)))
	if len(demand.Volumes) > 0 {
		home := handover.Home(tx.Copies(demand.Volumes[0]))
		memory[home] = memory[home].Less(demand.Bytes)
		return
	}
	for _, instance := range tx.Instances(app, "", false) {
		d := tx.Deployment(instance.GetDeploymentId())
		if PlansMemory(d) && instance.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			memory[instance.GetMachine()] = memory[instance.GetMachine()].Less(instanceMemory(d))
		}
	}
}

// storeSpace describes the store of a machine, or its disk until the first volume has made the store.
func storeSpace(facts *machinepb.Facts) handover.Space {
	limit := handover.Bounded(facts.GetStore().GetLimitBytes())
	if limit > 0 {
		return handover.Space{Size: limit, Free: limit - handover.Bounded(facts.GetStore().GetUsedBytes())}
	}
	return handover.Space{Size: handover.Bounded(facts.GetDiskBytes()), Free: handover.Bounded(facts.GetDiskFreeBytes())}
}

// SpreadWriters returns the moves that would spread the writers of all volumes over the machines.
func (tx *Tx) SpreadWriters() []handover.Step {
	var workspaces []handover.Workspace
	seen := map[[2]string]bool{}
	for _, v := range tx.AllCopies() {
		project, workspace := v.GetProject(), v.GetWorkspace()
		if seen[[2]string{project, workspace}] {
			continue
		}
		seen[[2]string{project, workspace}] = true
		worksThere := func(job *jobpb.Job) bool {
			return job.GetState() == jobpb.State_STATE_RUNNING && job.GetSpec().GetWorkspace() == workspace
		}
		hasRuns := len(tx.RunningRuns(&apppb.Ref{Project: project, Workspace: workspace})) > 0
		workspaces = append(workspaces, handover.Workspace{
			World:   tx.worldWithoutLoads(project, workspace, tx.Meta().Time),
			Volumes: tx.CopiesOfWorkspace(project, workspace),
			Busy:    hasRuns || slices.ContainsFunc(tx.JobsOfProject(project), worksThere) || tx.Update(project, workspace) != nil,
		})
	}
	return handover.Spread(workspaces, tx.memoryOfMachines())
}
