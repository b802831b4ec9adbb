package state

import (
	"iter"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
)

// DelayingDrain lists the jobs that a drain of a machine waits for, because they update, restore, import or fork a
// workspace with data on that machine.
func (tx *Tx) DelayingDrain(host string) (jobs []*jobpb.Job) {
	for _, p := range tx.Projects() {
		for _, workspace := range tx.usedWorkspaces(p) {
			ref := WorkspaceRef{p.GetName(), workspace}
			if obstacle := tx.Obstacle(ref, ActionDrain); obstacle != nil && tx.hasDataOn(ref, host) {
				jobs = append(jobs, tx.Job(obstacle.JobID))
			}
		}
	}
	return jobs
}

// DrainingDataHost returns the machine that has data of a workspace and whose containers are leaving it, or "".
func (tx *Tx) DrainingDataHost(ref WorkspaceRef) string {
	for _, m := range tx.MachinesWithDrains() {
		isLeaving := m.GetDrain().GetPhase() == machinepb.Drain_PHASE_DRAINING && StatusOf(m).Evacuating
		if isLeaving && tx.hasDataOn(ref, m.GetName()) {
			return m.GetName()
		}
	}
	return ""
}

// hasDataOn reports whether a machine writes a volume of a workspace, or has a member of one of its databases.
func (tx *Tx) hasDataOn(ref WorkspaceRef, host string) bool {
	for _, db := range tx.Databases(&apppb.Ref{Project: ref.Project, Workspace: ref.Workspace}) {
		for _, member := range db.GetSpec().GetPlacement().GetMembers() {
			if member.GetHost() == host {
				return true
			}
		}
	}
	isRecordedThere := func(v *deploymentpb.Volume) bool { return v.GetWorkspace() == ref.Workspace && v.Agent() == host }
	isWrittenThere := func(v *copiespb.Volume) bool { return v.GetWriter() == host } // A fill has no record yet.
	return slices.ContainsFunc(tx.Project(ref.Project).GetVolumes(), isRecordedThere) ||
		slices.ContainsFunc(tx.CopiesOfWorkspace(ref.Project, ref.Workspace), isWrittenThere)
}

// Replaced reports whether an instance is on a machine that is being emptied, and its deployment has all the instances
// that it needs ready on other machines. Such an instance gets no new requests.
func (tx *Tx) Replaced(instance *deploymentpb.Instance) bool {
	if !tx.MachineStatus(instance.GetMachine()).Evacuating {
		return false
	}
	var elsewhere uint32
	for _, other := range tx.InstancesOfDeployment(instance.GetDeploymentId()) {
		if isAvailable(other) && other.GetMachine() != instance.GetMachine() {
			elsewhere++
		}
	}
	d := tx.Deployment(instance.GetDeploymentId())
	return !d.GetDatabase() && elsewhere >= max(d.GetInstances(), 1)
}

// MachineJobs lists the jobs about machines, oldest first.
func (tx *Tx) MachineJobs() []*jobpb.Job { return tx.jobsWithoutProject((*jobpb.Spec).AboutMachine) }

// PassesLead reports whether a job is making a machine the leader of the swarm.
func (tx *Tx) PassesLead() bool {
	for job := range tx.Operations(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_MACHINE}, jobpb.State_STATE_RUNNING) {
		if job.GetSpec().GetMachine().GetAction() == jobpb.MachineWork_ACTION_LEAD {
			return true
		}
	}
	return false
}

// Evacuates reports whether the leader starts the apps of lost machines elsewhere.
func (tx *Tx) Evacuates() bool {
	return len(tx.Machines()) > 1 && tx.Secret(SwarmSecret) != nil && tx.Meta().NodeVersion >= 7
}

// Evacuations lists the jobs that start the apps of a lost machine elsewhere, oldest first.
func (tx *Tx) Evacuations(host string) []*jobpb.Job {
	return tx.jobsWithoutProject(func(spec *jobpb.Spec) bool {
		return spec.Evacuates() && spec.GetMachine().GetHost() == host
	})
}

func (tx *Tx) jobsWithoutProject(selected func(*jobpb.Spec) bool) []*jobpb.Job {
	jobs := slices.DeleteFunc(tx.JobsOfProject(""), func(j *jobpb.Job) bool { return !selected(j.GetSpec()) })
	slices.SortStableFunc(jobs, func(a, b *jobpb.Job) int {
		return a.GetCreatedAt().AsTime().Compare(b.GetCreatedAt().AsTime())
	})
	return jobs
}

// Blocking yields the running jobs that must end before a job with the spec can start. Besides those of Operations,
// this is a job about a machine, which changes the services of all projects. The reverse does not hold, so that a
// long build does not hold up a drain: the job about the machine waits for each app by itself.
func (tx *Tx) Blocking(spec *jobpb.Spec) iter.Seq[*jobpb.Job] {
	return func(more func(*jobpb.Job) bool) {
		for job := range tx.Operations(spec, jobpb.State_STATE_RUNNING) {
			if !more(job) {
				return
			}
		}
		if job := tx.AwaitedJob(spec); job != nil && !more(job) {
			return
		}
		if !spec.ChangesInstances() {
			return
		}
		if spec.GetMachine().GetAction() == jobpb.MachineWork_ACTION_LEAD {
			// It demotes managers, on which these jobs may run.
			for _, job := range tx.InstanceJobs() {
				if !more(job) {
					return
				}
			}
		}
		aboutMachine := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_MACHINE}
		for job := range tx.Operations(aboutMachine, jobpb.State_STATE_RUNNING) {
			if job.GetSpec().AboutMachine() && !more(job) {
				return
			}
		}
	}
}

// HasOneMachine reports whether the cluster is a single registered machine, so that nothing can take over its work.
func (tx *Tx) HasOneMachine() bool {
	machines := tx.Machines()
	if len(machines) != 1 || len(tx.Nodes()) != 1 {
		return false
	}
	for _, r := range tx.Runners() {
		inSwarm := r.GetSwarmRole() != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED && !r.GetLocal()
		if inSwarm && r.GetState() == runnerpb.State_STATE_ATTACHED && r.GetHost() != machines[0].GetName() {
			return false
		}
	}
	return machines[0].GetServer() != ""
}
