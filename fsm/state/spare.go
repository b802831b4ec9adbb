package state

import (
	"slices"

	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
)

// Spare returns the machine that work which runs only once should avoid, or "". The spare takes work like any other
// machine while one of those is short of memory.
func (tx *Tx) Spare() string {
	const roomPercent = 15 // what a machine with room has left
	spare := ""
	for _, m := range tx.Machines() {
		facts := m.GetFacts()
		switch {
		case m.GetSpare():
			spare = m.GetName()
		case facts.GetMemoryAvailableBytes() < facts.GetMemoryBytes()/100*roomPercent && StatusOf(m).IsHealthy():
			return ""
		}
	}
	return spare
}

// MustNotManage reports whether the other machines refuse the swarm's traffic with a machine, or are about to.
func MustNotManage(m *machinepb.Machine) bool {
	status := StatusOf(m)
	return status.Fenced || (status.DrainedForFault && m.GetImpairment().IsOfLink())
}

// InstanceJobs lists the running jobs that start or stop instances, in all projects.
func (tx *Tx) InstanceJobs() []*jobpb.Job {
	running := tx.Jobs(JobFilter{States: []jobpb.State{jobpb.State_STATE_RUNNING}})
	return slices.DeleteFunc(running, func(job *jobpb.Job) bool { return !job.GetSpec().ChangesInstances() })
}
