package drain

import (
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// PlanEvacuations is the leader.Plan for the jobs that start the apps of lost machines elsewhere. Apps with volumes
// need none, because they follow their volumes.
func PlanEvacuations(tx *state.Tx, now time.Time) (due []commandpb.Kind, wait time.Duration) {
	wait = state.NoTimeout
	if !tx.Evacuates() {
		return nil, wait
	}
	for _, m := range tx.Machines() {
		e := evacuationsOf(tx, m)
		isEmpty := tx.Emptied(m.GetName()) && m.GetDrain().GetPhase() == machinepb.Drain_PHASE_DRAINED
		// A job that was interrupted may have left its label on the node, which the next job removes.
		isWanted := (m.GetLost() && !e.succeeded && !isEmpty) || e.interrupted
		isRunning := e.active.GetState() == jobpb.State_STATE_RUNNING
		runnerIsDown := isRunning && tx.Machine(tx.Runner(e.active.GetRunnerId()).GetHost()).GetDownSince() != nil
		switch {
		case runnerIsDown, e.active != nil && !isRunning && !isWanted:
			due = append(due, &commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: e.active.GetId()}})
		case e.active != nil, !isWanted:
		case e.lastEnded != nil && !isRetryDue(e.lastEnded, e.failures, retryInDrain, now):
			wait = time.Second
		default:
			work := &jobpb.MachineWork{Host: m.GetName(), Action: jobpb.MachineWork_ACTION_EVACUATE}
			spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_EVACUATE, Machine: work}
			due = append(due, &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}})
		}
	}
	return due, wait
}

// evacuations sums up the jobs that evacuate one machine. Only a success since the machine went down counts, and only
// the failures since the last success.
type evacuations struct {
	attempts
	interrupted bool // a job has begun since the last success, and will not succeed
}

func evacuationsOf(tx *state.Tx, m *machinepb.Machine) (e evacuations) {
	for _, job := range tx.Evacuations(m.GetName()) {
		switch {
		case job.GetState() == jobpb.State_STATE_SUCCEEDED:
			isCurrent := !job.GetCreatedAt().AsTime().Before(m.GetDownSince().AsTime())
			e = evacuations{attempts: attempts{active: e.active, succeeded: isCurrent}}
		case state.JobEnded(job):
			e.interrupted = e.interrupted || job.GetAttempt() > 0
			e.failures++
			e.lastEnded = job
		case job.GetCancelRequested():
			e.interrupted = true
		default:
			e.active = job
		}
	}
	return e
}
