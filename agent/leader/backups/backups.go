// Package backups queues the jobs that back up volumes and workspaces, and that test their backups, as a task of
// the leader. All that it needs is in the state, so a new leader goes on where the previous leader stopped.
//
// It must not know how commands reach the cluster, nor how backups are made.
package backups

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/ids"
)

// Scheduler is the task. Every node has one, and the leader runs it. It has the fields of a leader.Loop.
type Scheduler leader.Loop

const (
	// A failed job is repeated after half of the time for which it is overdue, within these bounds.
	minRetry     = time.Minute
	maxRetry     = time.Hour
	maxTestRetry = 12 * time.Hour // Restore tests are repeated less often, because they download the whole volume.

	// maxWait is the longest time between two plans, because the cluster's time may jump.
	maxWait = time.Hour
)

// Run works as the leader until ctx ends. Without backups it only watches the projects.
func (s Scheduler) Run(ctx context.Context, term leader.Term) error {
	return leader.Loop(s).Run(ctx, term, Plan)
}

// Plan is the leader.Plan of the task.
func Plan(tx *state.Tx, now time.Time) ([]commandpb.Kind, time.Duration) {
	ofVolume, volumeWait := next(tx, now)
	ofWorkspace, workspaceWait := nextOfWorkspaces(tx, now)
	ofTest, testWait := nextOfTests(tx, now)
	ofRehearsal, rehearsalWait := nextOfRehearsals(tx, now)
	ofSpare, spareWait := nextOfSpares(tx, now)
	due := []commandpb.Kind{ofVolume, ofWorkspace, ofTest, ofRehearsal, ofSpare}
	due = slices.DeleteFunc(due, func(k commandpb.Kind) bool { return k == nil })
	return due, min(volumeWait, workspaceWait, testWait, rehearsalWait, spareWait)
}

// plannedJob is a backup or a restore test that is due at some time.
type plannedJob struct {
	operation jobpb.Operation
	due       time.Time
	volume    *deploymentpb.Volume
	backups   *volumepb.Backups
}

// next returns the command to apply now. If no command is due, it returns how long none will be due unless the
// state changes. A machine gets one job at a time, which leaves its runner free for deployments.
func next(tx *state.Tx, now time.Time) (commandpb.Kind, time.Duration) {
	planned, anyBackups := plannedJobs(tx)
	if !anyBackups {
		return nil, maxWait
	}
	busyHosts := map[string]bool{}
	active := state.JobFilter{States: []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}}
	for _, job := range tx.Jobs(active) {
		if !job.GetSpec().AboutVolume() {
			continue
		}
		if orphaned(tx, job) {
			return &commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: job.GetId()}}, 0
		}
		// A job that a user has queued may wait forever, so it occupies its machine only while it runs.
		if job.GetState() == jobpb.State_STATE_RUNNING || job.GetCreatedBy() == "" {
			busyHosts[volumeHost(tx, job.GetSpec())] = true
		}
	}
	for _, job := range planned {
		if busyHosts[job.volume.Agent()] || tx.BackupObstacle(job.volume, job.backups) != "" {
			continue
		}
		if wait := job.due.Sub(now); wait > 0 {
			return nil, min(wait, maxWait)
		}
		return job.submit(), 0
	}
	return nil, maxWait
}

// submit returns the command that queues the job.
func (j plannedJob) submit() commandpb.Kind {
	app := j.backups.GetApp()
	spec := &jobpb.Spec{
		Operation: j.operation,
		Project:   app.GetProject(),
		App:       app.GetApp(),
		Workspace: app.GetWorkspace(),
		Volume:    j.volume.GetName(),
		Target:    &jobpb.Target{Host: j.volume.Agent()},
	}
	return &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}}
}

// volumeHost returns the host of the runners on the machine that now has the volume of a job.
func volumeHost(tx *state.Tx, spec *jobpb.Spec) string {
	return tx.Project(spec.GetProject()).Volume(spec.GetWorkspace(), spec.GetVolume()).Agent()
}

// orphaned reports whether a job that this task has queued waits for a runner that is gone, or for a machine
// that its volume has left.
func orphaned(tx *state.Tx, job *jobpb.Job) bool {
	if job.GetState() != jobpb.State_STATE_QUEUED || job.GetCreatedBy() != "" {
		return false
	}
	host := job.GetSpec().GetTarget().GetHost()
	if volumeHost(tx, job.GetSpec()) != host {
		return true
	}
	return !slices.ContainsFunc(tx.VolumeAgents(), func(r *runnerpb.Runner) bool { return r.GetHost() == host })
}

// plannedJobs returns the next backup and the next restore test of each volume, the earliest first. It also
// reports whether any volume has or had backups.
func plannedJobs(tx *state.Tx) (planned []plannedJob, anyBackups bool) {
	for _, project := range tx.Projects() {
		for _, backups := range project.GetBackups() {
			anyBackups = true
			if !backups.On() {
				continue
			}
			volume := project.Volume(backups.GetApp().GetWorkspace(), backups.GetSchedule().GetVolume())
			status := backups.GetStatus()
			every := backups.GetSchedule().GetEvery().AsDuration()

			backupDue := due(backups, status.GetBackedUpAt(), status.GetBackupFailure(), every, min(every, maxRetry))
			planned = append(planned, plannedJob{jobpb.Operation_OPERATION_VOLUME_BACKUP, backupDue, volume, backups})
			if status.GetBackedUpAt() != nil {
				testDue := due(backups, status.GetTestedAt(), status.GetTestFailure(), backup.TestEvery(status), maxTestRetry)
				planned = append(planned, plannedJob{jobpb.Operation_OPERATION_VOLUME_TEST, testDue, volume, backups})
			}
		}
	}
	slices.SortStableFunc(planned, func(a, b plannedJob) int { return a.due.Compare(b.due) })
	return planned, anyBackups
}

// due returns when the next backup or restore test is due, given its last success and its last failure.
func due(
	backups *volumepb.Backups, succeeded *timestamppb.Timestamp, failure *backuppb.Failure,
	every, longestRetry time.Duration,
) time.Time {
	regular := backups.GetStatus().GetSince().AsTime()
	if succeeded != nil {
		regular = succeeded.AsTime().Add(every)
	}
	failedAt := failure.GetAt().AsTime()
	if failure == nil || failedAt.Before(succeeded.AsTime()) {
		return regular
	}
	if failedAt.Before(backups.GetChangedAt().AsTime()) {
		// The settings have changed since the failure and may have corrected it, so the job is due at once.
		return failedAt
	}
	return retryAt(regular, failedAt, longestRetry)
}

// retryAt returns when a job that was due at a regular time is repeated after a failure.
func retryAt(regular, failedAt time.Time, longestRetry time.Duration) time.Time {
	overdue := failedAt.Sub(regular).Abs()
	return failedAt.Add(min(max(overdue/2, minRetry), longestRetry))
}
