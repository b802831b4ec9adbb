package state

import (
	"iter"
	"slices"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
)

// Drained reports whether a machine is being drained or is drained, for whatever reason.
func (tx *Tx) Drained(host string) bool {
	phase := tx.Machine(host).GetDrain().GetPhase()
	return phase == machinepb.Drain_PHASE_DRAINING || phase == machinepb.Drain_PHASE_DRAINED
}

// Emptied reports whether a machine's containers have to leave it. They stay during a drain for an upgrade.
func (tx *Tx) Emptied(host string) bool {
	return tx.Drained(host) && tx.Machine(host).GetDrain().GetReason() != machinepb.Drain_REASON_UPGRADE
}

// Replaced reports whether an instance is on a machine that is being emptied, and its deployment has all the instances
// that it needs ready on other machines. Such an instance gets no new requests.
func (tx *Tx) Replaced(instance *deploymentpb.Instance) bool {
	if !tx.Emptied(instance.GetMachine()) {
		return false
	}
	var elsewhere uint32
	for _, other := range tx.InstancesOfDeployment(instance.GetDeploymentId()) {
		attached := other.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
		ready := attached && other.GetPhase().Available() && !other.GetAskedToEnd()
		if ready && other.GetMachine() != instance.GetMachine() {
			elsewhere++
		}
	}
	d := tx.Deployment(instance.GetDeploymentId())
	return !d.GetDatabase() && elsewhere >= max(d.GetInstances(), 1)
}

// MachineJobs lists the jobs about machines, oldest first.
func (tx *Tx) MachineJobs() []*jobpb.Job {
	jobs := slices.DeleteFunc(tx.JobsOfProject(""), func(j *jobpb.Job) bool { return !j.GetSpec().AboutMachine() })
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
		if job := tx.AwaitedUpdate(spec); job != nil && !more(job) {
			return
		}
		if !spec.ChangesInstances() {
			return
		}
		aboutMachine := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_MACHINE}
		for job := range tx.Operations(aboutMachine, jobpb.State_STATE_RUNNING) {
			if job.GetSpec().AboutMachine() && !more(job) {
				return
			}
		}
	}
}
