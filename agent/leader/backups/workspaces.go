package backups

import (
	"slices"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/ids"
)

const (
	// maxSaving is how many workspaces are backed up at a time. With two, a large one does not hold up all others.
	maxSaving = 2
	// maxSavingRetry is the longest time after which a failed backup of a workspace is repeated.
	maxSavingRetry = 15 * time.Minute
)

// nextOfWorkspaces is like next, for the backups of whole workspaces to the cluster's bucket.
func nextOfWorkspaces(tx *state.Tx, now time.Time) (commandpb.Kind, time.Duration) {
	if tx.BucketObstacle() != "" {
		return nil, maxWait
	}
	saving := 0
	for _, job := range tx.Jobs(state.JobFilter{States: []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}}) {
		if !job.GetSpec().BacksUpWorkspace() || job.GetCreatedBy() != "" {
			continue
		}
		if job.GetState() == jobpb.State_STATE_QUEUED && !tx.HasBackupRunner(job.GetSpec().GetTarget().GetHost()) {
			return &commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: job.GetId()}}, 0
		}
		saving++
	}
	ready := slices.DeleteFunc(tx.WorkspaceBackups(""), func(b *state.WorkspaceBackup) bool { return !isReady(tx, b) })
	if saving >= maxSaving || len(ready) == 0 {
		return nil, maxWait
	}
	first := slices.MinFunc(ready, func(a, b *state.WorkspaceBackup) int { return savingDue(a).Compare(savingDue(b)) })
	if wait := savingDue(first).Sub(now); wait > 0 {
		return nil, min(wait, maxWait)
	}
	project, workspace := first.Draft.GetProject(), first.Draft.GetWorkspace()
	spec := &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_WORKSPACE_BACKUP,
		Project:   project,
		Workspace: workspace,
		Target:    &jobpb.Target{Host: tx.WorkspaceHost(project, workspace)},
	}
	return &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}}, 0
}

// isReady reports whether a workspace needs backups, and can have one now. A backup waits for the end of a deployment,
// so that it has the releases of all apps.
func isReady(tx *state.Tx, b *state.WorkspaceBackup) bool {
	project, workspace := b.Draft.GetProject(), b.Draft.GetWorkspace()
	isInTheWay := func(job *jobpb.Job) bool {
		// A job that a user has queued may wait forever.
		runs := job.GetState() == jobpb.State_STATE_RUNNING
		if job.GetSpec().BacksUpWorkspace() {
			return runs || job.GetCreatedBy() == ""
		}
		return runs && job.GetSpec().ChangesInstances()
	}
	return (b.Covered || hasShrunk(b)) &&
		tx.Obstacle(state.WorkspaceOf(b.Draft), state.ActionBackUp) == nil &&
		tx.HasBackupRunner(tx.WorkspaceHost(project, workspace)) &&
		!slices.ContainsFunc(tx.UnfinishedJobs(project, workspace), isInTheWay)
}

// hasShrunk reports whether a restored cluster would start apps that were destroyed.
func hasShrunk(b *state.WorkspaceBackup) bool { return len(b.Draft.GetApps()) < len(b.Saved.GetApps()) }

// savingDue returns when the next backup of a workspace is due.
func savingDue(b *state.WorkspaceBackup) time.Time {
	regular := b.Saved.GetTakenAt().AsTime()
	switch {
	case b.Changed:
		if since := b.Status.GetSince().AsTime(); since.After(regular) {
			regular = since
		}
	case hasShrunk(b):
		regular = regular.Add(backup.Every)
	default:
		regular = regular.Add(b.Every)
	}
	if failure := b.Status.GetBackupFailure(); failure != nil {
		return retryAt(regular, failure.GetAt().AsTime(), maxSavingRetry)
	}
	return regular
}
