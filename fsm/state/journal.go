package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/journalpb"
	"waypoint/internal/amount"
	"waypoint/internal/backup"
)

// This file says what the journals in the cluster's bucket follow, and what a restore to one of their points reads.

// KeepsJournal reports whether the cluster appends the changes of a workspace to its bucket.
func KeepsJournal(tx *Tx, ref WorkspaceRef) bool {
	isOn := tx.Meta().NodeVersion >= 7 && tx.BucketObstacle() == "" && backup.JournalEvery(tx.Bucket()) > 0
	return isOn && !tx.IsDisposable(ref.Project, ref.Workspace)
}

// IsJournaled reports whether a volume's changes go to its workspace's journal. Those of a volume whose backups go to
// another bucket do not.
func IsJournaled(tx *Tx, v *copiespb.Volume) bool {
	if v == nil || !KeepsJournal(tx, WorkspaceOf(v)) {
		return false
	}
	p := tx.Project(v.GetProject())
	isRecorded := tx.CopiesOf(p.Volume(v.GetWorkspace(), v.GetName())).GetId() == v.GetId()
	return isRecorded && !p.LeavesOut(v.GetWorkspace(), v.GetName()) && !p.BackupsOf(v.GetWorkspace(), v.GetName()).GoesToBucket()
}

// JournaledVolumes returns the volumes of a workspace for which IsJournaled holds, sorted by name.
func JournaledVolumes(tx *Tx, ref WorkspaceRef) (list []*copiespb.Volume) {
	for _, record := range tx.Project(ref.Project).GetVolumes() {
		if record.GetWorkspace() != ref.Workspace {
			continue
		}
		if v := tx.CopiesOf(record); IsJournaled(tx, v) {
			list = append(list, v)
		}
	}
	slices.SortFunc(list, func(a, b *copiespb.Volume) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return list
}

// JournaledDatabases returns the PostgreSQL databases whose positions the journal of a workspace notes.
func JournaledDatabases(tx *Tx, ref WorkspaceRef) []*databasepb.Database {
	all := tx.Databases(&apppb.Ref{Project: ref.Project, Workspace: ref.Workspace})
	return slices.DeleteFunc(all, func(db *databasepb.Database) bool {
		spec := db.GetSpec()
		isInUse := db.GetState() == databasepb.State_STATE_READY && !db.IsFormer() && !IsSpare(db)
		return !isInUse || spec.GetEngine() != "postgres" || spec.GetLeftOut() || spec.Location() == ""
	})
}

// HasJournal reports whether a workspace has data that the cluster follows in a journal.
func HasJournal(tx *Tx, ref WorkspaceRef) bool {
	return KeepsJournal(tx, ref) && len(JournaledVolumes(tx, ref))+len(JournaledDatabases(tx, ref)) > 0
}

// JournalPause says why the present data of a workspace must not become a point, or returns "". Such data is incomplete,
// or may be reverted before it has served.
func JournalPause(tx *Tx, ref WorkspaceRef) string {
	if obstacle := tx.Obstacle(ref, ActionBackUp); obstacle != nil {
		return obstacle.Reason
	}
	for _, job := range tx.UnfinishedJobs(ref.Project, ref.Workspace) {
		operation := job.GetSpec().GetOperation()
		replaces := operation == jobpb.Operation_OPERATION_VOLUME_RESTORE || operation == jobpb.Operation_OPERATION_VOLUME_REPLACE
		switch {
		case job.GetState() != jobpb.State_STATE_RUNNING:
		case replaces:
			return "job " + job.GetId() + " replaces the files of volume " + job.GetSpec().GetVolume()
		case job.GetSpec().Deploys() && mayReturnFiles(tx, job):
			return "job " + job.GetId() + " starts a new version, and returns its files if that fails"
		case slices.ContainsFunc(unreleased(tx, job), func(d *deploymentpb.Deployment) bool { return stopsOldVersion(tx, d) }):
			return "job " + job.GetId() + " starts a new version, whose files may not fit the old one"
		}
	}
	return ""
}

// IsBeingDeployed reports whether a new version may be changing the data of a workspace before its release.
func IsBeingDeployed(tx *Tx, ref WorkspaceRef) bool {
	return slices.ContainsFunc(tx.UnfinishedJobs(ref.Project, ref.Workspace), func(job *jobpb.Job) bool {
		return len(unreleased(tx, job)) > 0
	})
}

// unreleased returns the deployments that a running job may have started, and that are to replace a version which still
// counts as serving.
func unreleased(tx *Tx, job *jobpb.Job) []*deploymentpb.Deployment {
	made := tx.DeploymentsOf(&deploymentpb.Fence{JobId: job.GetId(), Attempt: job.GetAttempt()})
	runner := tx.Runner(job.GetRunnerId())
	recordsStarts := tx.Meta().NodeVersion >= 8 && job.GetSpec().Deploys() && HasRelease(runner, "0.5")
	return slices.DeleteFunc(made, func(d *deploymentpb.Deployment) bool {
		serving := tx.ServingDeployment(d.GetApp())
		isGone := d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED
		isPreparing := recordsStarts && d.GetPlugin() == "docker" && d.GetStartedAt() == nil
		return d.GetDatabase() || isGone || isPreparing || serving == nil || serving.GetId() == d.GetId()
	})
}

// stopsOldVersion reports whether a deployment mounts a volume that only one version at a time may use.
func stopsOldVersion(tx *Tx, d *deploymentpb.Deployment) bool {
	return slices.ContainsFunc(d.GetStorage().GetVolumes(), func(v *deploymentpb.Volume) bool {
		copies := tx.Copies(v.GetId())
		return copies != nil && !copies.GetOptions().GetShared()
	})
}

// mayReturnFiles reports whether a job has a deployment with a way back. That stays open after a failure.
func mayReturnFiles(tx *Tx, job *jobpb.Job) bool {
	workspace := &apppb.Ref{Project: job.GetSpec().GetProject(), Workspace: job.GetSpec().GetWorkspace()}
	for _, d := range tx.AppDeployments(workspace, true, 0) {
		if d.GetFence().GetJobId() == job.GetId() && d.GetWayBack() != nil && d.GetWayBack().GetObstacle() == "" {
			return true
		}
	}
	return false
}

// JournalTrouble returns what the leader has recorded about the journal of a workspace, or nil.
func JournalTrouble(tx *Tx, ref WorkspaceRef) *journalpb.Trouble {
	for _, trouble := range tx.Bucket().GetJournalTroubles() {
		if WorkspaceOf(trouble) == ref && HasJournal(tx, ref) {
			return trouble
		}
	}
	return nil
}

// JournalProblem says why the journal of a workspace needs attention, or returns "".
func JournalProblem(tx *Tx, ref WorkspaceRef, now time.Time) string {
	trouble := JournalTrouble(tx, ref)
	if trouble.GetProblem() == "" {
		return ""
	}
	return fmt.Sprintf("the journal cannot restore its changes of the last %s: %s",
		amount.Span(now.Sub(trouble.GetStalledAt().AsTime())), trouble.GetProblem())
}

// RecentUploads returns the days of the last 30 on which the journals have written to the bucket.
func RecentUploads(settings *bucketpb.Settings, now time.Time) []*journalpb.Uploads {
	isOld := func(u *journalpb.Uploads) bool { return now.Sub(u.GetDay().AsTime()) >= usagePeriod }
	return slices.DeleteFunc(slices.Clone(settings.GetJournalUploads()), isOld)
}

// AtPoint returns a copy of a saved checkpoint with the data of a point: its volumes name the files of the point's base,
// and its databases the point's positions. Without a point, that is a plain copy. The result is nil if the checkpoint
// is, or if the base is gone.
func AtPoint(tx *Tx, c *checkpointpb.Checkpoint, point *journalpb.Point) *checkpointpb.Checkpoint {
	c = proto.CloneOf(c)
	if point == nil {
		return c
	}
	base := tx.Checkpoint(point.GetBaseId())
	if c == nil || base == nil {
		return nil
	}
	c.TakenAt = point.GetTakenAt()
	c.SavedAt = base.GetSavedAt() // This selects the backups of Redis.
	c.Inexact = point.GetInexact()
	for _, v := range c.GetVolumes() {
		if first := base.Volume(v.GetName()); first.GetId() == v.GetId() && first.GetRepository().GetStore().GetGateway() {
			v.Repository = proto.CloneOf(first.GetRepository())
			v.BackupId = first.GetBackupId()
			v.SnapshotId = first.GetSnapshotId()
		}
	}
	for _, db := range c.GetDatabases() {
		if position := journalpb.PositionOf(point.GetDatabases(), db.GetRecord().GetId()); position != nil {
			db.Lsn = position.GetLsn()
			db.Timeline = position.GetTimeline()
		}
	}
	return c
}
