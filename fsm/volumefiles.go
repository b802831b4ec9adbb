package fsm

import (
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// dropEarlierReads keeps browsing from filling the list of jobs. When a job has listed or read files, it deletes the
// project's earlier such jobs. The audit log keeps them.
func dropEarlierReads(o *op, ended *jobpb.Job) {
	reads := func(job *jobpb.Job) bool { return job.GetSpec().ServesFiles() && !job.GetSpec().GetFiles().Writes() }
	if !reads(ended) {
		return
	}
	for _, job := range o.JobsOfProject(ended.GetSpec().GetProject()) {
		if reads(job) && job.GetId() != ended.GetId() && state.JobEnded(job) {
			deleteJob(o, job)
		}
	}
}
