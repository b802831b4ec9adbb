package drain

import (
	"slices"
	"time"

	"waypoint/api/jobpb"
	"waypoint/database/members"
	"waypoint/fsm/state"
	"waypoint/internal/clock"
)

const (
	// maxRepairs is how often the leader tries to repair a database before the machines change again.
	maxRepairs = 4
	// joinPatience is how long repairs wait for a new machine to join the swarm, so that it can get members.
	joinPatience = 15 * time.Minute
	// removalPatience is how long repairs are left to the command that has removed a machine.
	removalPatience = 2 * time.Minute
)

// dueRepairs returns the jobs that give databases their missing members. During a drain, only the members on machines
// that are given up are replaced, because a drain for a fault may last for weeks.
func dueRepairs(tx *state.Tx, now time.Time) []*jobpb.Spec {
	var changedAt time.Time // when a machine was last added or given up, or has last come back
	isCalm := true
	for _, m := range tx.Machines() {
		createdAt := m.GetCreatedAt().AsTime()
		isJoining := m.GetSpreadBootId() == "" && now.Sub(createdAt) < joinPatience
		isCalm = isCalm && m.GetDrain() == nil && !isJoining
		changedAt = clock.Later(changedAt, createdAt)
		if at, _ := tx.RebuildAt(m); !at.After(now) {
			changedAt = clock.Later(changedAt, at)
		}
	}
	for _, job := range tx.MachineJobs() {
		changedAt = clock.Later(changedAt, job.GetCreatedAt().AsTime())
	}

	due := slices.DeleteFunc(members.Repairs(tx, now, isCalm), func(spec *jobpb.Spec) bool {
		return !isRepairDue(spec, tx.JobsOfProject(spec.GetProject()), changedAt, now)
	})
	if len(due) > 0 && isRemovalUnderWay(tx.JobsOfProject(""), changedAt, now) {
		return nil
	}
	return due
}

// isRemovalUnderWay reports whether "waypoint machine" has just taken a machine out of the swarm, and nothing has changed
// since. That command repairs the databases next, with the user's consent to lose writes. It would have to wait until a
// repair without that consent has failed.
func isRemovalUnderWay(jobs []*jobpb.Job, since, now time.Time) bool {
	return slices.ContainsFunc(jobs, func(job *jobpb.Job) bool {
		isRemoval := job.GetSpec().GetLostMachine() != "" && job.GetSpec().GetForce()
		endedAt := job.GetEndedAt().AsTime()
		return isRemoval && endedAt.After(since) && now.Sub(endedAt) < removalPatience
	})
}

// isRepairDue reports whether a repair may be tried now, given the jobs of its project. Repairs that have succeeded
// count too, because they have evidently not helped. A running job may be about to do what the database lacks.
func isRepairDue(spec *jobpb.Spec, jobs []*jobpb.Job, since, now time.Time) bool {
	// A deployment renews the proxies and the block, for which a repair may have waited.
	for _, job := range jobs {
		isDeployment := job.GetSpec().GetOperation() == jobpb.Operation_OPERATION_UP
		if isDeployment && job.GetSpec().GetWorkspace() == spec.GetWorkspace() && job.GetState() == jobpb.State_STATE_SUCCEEDED {
			since = clock.Later(since, job.GetEndedAt().AsTime())
		}
	}

	var last *jobpb.Job
	tries := 0
	for _, job := range jobs {
		other := job.GetSpec()
		if job.GetState() == jobpb.State_STATE_RUNNING && other.ChangesInstances() {
			return false
		}
		sameWork := other.GetOperation() == spec.GetOperation() && other.GetWorkspace() == spec.GetWorkspace() &&
			other.GetDatabase().GetName() == spec.GetDatabase().GetName()
		if !sameWork || job.GetCreatedAt().AsTime().Before(since) {
			continue
		}
		tries++
		if last == nil || job.GetEndedAt().AsTime().After(last.GetEndedAt().AsTime()) {
			last = job
		}
	}
	return tries == 0 || (tries < maxRepairs && isRetryDue(last, tries, retryLater, now))
}
