// Package volumes queues the jobs that back up volumes and test their backups when these are due, as a task of
// the leader. All that it needs is in the state, so a new leader goes on where the last one stopped.
//
// It must not know how commands reach the cluster, nor how backups are made.
package volumes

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

// Scheduler is the task. Every node has one, and the leader runs it.
type Scheduler leader.Loop

const (
	// A failed job is repeated after half of the time for which it is overdue, within these bounds.
	minRetry, maxRetry = time.Minute, time.Hour
	maxTestRetry       = 12 * time.Hour // a test downloads the whole volume
	maxWait            = time.Hour      // the cluster's time may jump
)

// Run works as the leader until ctx ends. Without backups it only watches the projects.
func (s Scheduler) Run(ctx context.Context, lead leader.Term) error {
	return leader.Loop(s).Run(ctx, lead, func(tx *state.Tx, now time.Time) ([]commandpb.Kind, time.Duration) {
		kind, wait := next(tx, now)
		if kind == nil {
			return nil, wait
		}
		return []commandpb.Kind{kind}, 0
	})
}

// task is a job that is due at some time.
type task struct {
	operation jobpb.Operation
	due       time.Time
	volume    *deploymentpb.Volume
	backups   *volumepb.Backups
}

// next returns the command to apply now, or else how long there is none unless the state changes. A machine gets one
// job at a time, which leaves its runner free for deployments.
func next(tx *state.Tx, now time.Time) (commandpb.Kind, time.Duration) {
	tasks, found := tasksIn(tx)
	if !found {
		return nil, maxWait
	}
	busy := map[string]bool{} // by host
	for _, job := range tx.Jobs(state.JobFilter{States: []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}}) {
		spec := job.GetSpec()
		if !spec.AboutVolume() {
			continue
		}
		if orphaned(tx, job) {
			return &commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: job.GetId()}}, 0
		}
		if job.GetState() == jobpb.State_STATE_RUNNING || job.GetCreatedBy() == "" { // that of a user may wait for ever
			busy[tx.Project(spec.GetProject()).Volume(spec.GetWorkspace(), spec.GetVolume()).Agent()] = true
		}
	}
	for _, t := range tasks {
		if busy[t.volume.Agent()] || tx.BackupObstacle(t.volume, t.backups) != "" {
			continue
		}
		if wait := t.due.Sub(now); wait > 0 {
			return nil, min(wait, maxWait)
		}
		app := t.backups.GetApp()
		return &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: &jobpb.Spec{
			Operation: t.operation, Project: app.GetProject(), App: app.GetApp(), Workspace: app.GetWorkspace(),
			Volume: t.volume.GetName(), Target: &jobpb.Target{Host: t.volume.Agent()},
		}}}, 0
	}
	return nil, maxWait
}

// orphaned reports whether a scheduled job waits for a runner that is gone, or a machine that its volume has left.
func orphaned(tx *state.Tx, job *jobpb.Job) bool {
	if job.GetState() != jobpb.State_STATE_QUEUED || job.GetCreatedBy() != "" {
		return false
	}
	spec := job.GetSpec()
	host := spec.GetTarget().GetHost()
	return tx.Project(spec.GetProject()).Volume(spec.GetWorkspace(), spec.GetVolume()).Agent() != host ||
		!slices.ContainsFunc(tx.VolumeAgents(), func(r *runnerpb.Runner) bool { return r.GetHost() == host })
}

// tasksIn returns the next backup and test of each volume, the earliest first, and whether any volume has or had backups.
func tasksIn(tx *state.Tx) (tasks []task, found bool) {
	for _, p := range tx.Projects() {
		for _, b := range p.GetBackups() {
			if found = true; !b.On() {
				continue
			}
			v, status := p.Volume(b.GetApp().GetWorkspace(), b.GetSchedule().GetVolume()), b.GetStatus()
			every := b.GetSchedule().GetEvery().AsDuration()
			tasks = append(tasks, task{jobpb.Operation_OPERATION_VOLUME_BACKUP, due(b, status.GetBackedUpAt(), status.GetBackupFailure(), every, min(every, maxRetry)), v, b})
			if status.GetBackedUpAt() != nil {
				tasks = append(tasks, task{jobpb.Operation_OPERATION_VOLUME_TEST, due(b, status.GetTestedAt(), status.GetTestFailure(), backup.TestEvery, maxTestRetry), v, b})
			}
		}
	}
	slices.SortStableFunc(tasks, func(a, b task) int { return a.due.Compare(b.due) })
	return tasks, found
}

// due returns when the next job follows the last success and the last failure. A change of the schedule may have
// corrected what has failed.
func due(b *volumepb.Backups, succeeded *timestamppb.Timestamp, failure *backuppb.Failure, every, longestRetry time.Duration) time.Time {
	regular, failed := b.GetStatus().GetSince().AsTime(), failure.GetAt().AsTime()
	if succeeded != nil {
		regular = succeeded.AsTime().Add(every)
	}
	switch {
	case failure == nil || failed.Before(succeeded.AsTime()):
		return regular
	case failed.Before(b.GetChangedAt().AsTime()):
		return failed
	}
	return failed.Add(min(max(failed.Sub(regular).Abs()/2, minRetry), longestRetry))
}
