package drain

import (
	"slices"
	"time"

	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

const (
	// leadPause is how long after a job the record of the swarm's leader may lag. It doubles with each failure.
	leadPause = 30 * time.Second
	// At most maxLeadFailures jobs may fail within leadWindow, because the swarm lacks a manager during each.
	maxLeadFailures = 3
	leadWindow      = 6 * time.Hour
)

// calm says how little goes on in a cluster.
type calm int

const (
	troubled calm = iota // a machine has a fault, or planned work
	busy                 // a job or a round needs the managers
	idle
)

func calmOf(tx *state.Tx) calm {
	isTroubled := func(m *machinepb.Machine) bool { return !state.StatusOf(m).IsHealthy() || m.GetDrain() != nil }
	if slices.ContainsFunc(tx.Machines(), isTroubled) {
		return troubled
	}

	// A machine that has just returned gets its share first, which also shows that it stays up.
	isSettling := func(m *machinepb.Machine) bool { return lacksShare(m) || tx.MachineRunner(m.GetName()) == nil }
	if slices.ContainsFunc(tx.Machines(), isSettling) || tx.PatchRound().Runs() || len(tx.InstanceJobs()) > 0 {
		return busy
	}
	return idle
}

// leading makes the spare the leader of the swarm.
func (v view) leading() (s steps) {
	var recent attempts
	var lastEnded *jobpb.Job
	for _, job := range v.jobs {
		switch {
		case job.GetSpec().GetMachine().GetAction() != jobpb.MachineWork_ACTION_LEAD:
		case !state.JobEnded(job):
			recent.active = job
		case job.GetState() == jobpb.State_STATE_SUCCEEDED:
			recent.failures, lastEnded = 0, job
		case v.now.Sub(job.GetEndedAt().AsTime()) < leadWindow:
			recent.failures, lastEnded = recent.failures+1, job
		}
	}

	m := v.machine
	isWanted := m.GetSpare() && !m.GetLeadsSwarm() && v.runner.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
	mayRetry := lastEnded == nil || isRetryDue(lastEnded, recent.failures+1, leadPause, v.now)
	switch {
	case v.calm == troubled: // This cancels a job.
	case !m.GetSpare(): // So does this: on its way, the leadership has reached a machine that is as good.
	case recent.active != nil:
		s.awaitedJob = recent.active.GetId()
	case isWanted && v.calm == idle && mayRetry && recent.failures < maxLeadFailures:
		s.submit = &jobpb.MachineWork{Host: m.GetName(), Action: jobpb.MachineWork_ACTION_LEAD, BootId: m.GetFacts().GetBootId()}
	}
	return s
}
