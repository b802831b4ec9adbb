package state

import "waypoint/api/jobpb"

// WholeOf returns the spec of the job of which a job is a part, or else the job's own spec. It returns nil for a part
// for which no attempt waits any longer.
func (tx *Tx) WholeOf(job *jobpb.Job) *jobpb.Spec {
	if !job.GetSpec().IsPart() {
		return job.GetSpec()
	}
	fence := job.GetSpec().GetPartOf()
	whole := tx.Job(fence.GetJobId())
	if whole.GetState() != jobpb.State_STATE_RUNNING || whole.GetAttempt() != fence.GetAttempt() {
		return nil
	}
	return whole.GetSpec()
}
