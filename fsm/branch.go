package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/updatepb"
	"waypoint/fsm/state"
)

// This file records where restores have gone, so that no later restore brings back what they have discarded.

// keptBranches is how many branches a workspace remembers. The oldest ones go first, and concern only the oldest backups.
const keptBranches = 100

func addBranch(o *op, project string, b *projectpb.Branch) {
	if !o.active(nodeVersion8) || o.IsDisposable(project, b.GetWorkspace()) {
		return
	}
	b.CreatedAt = o.now
	row := proto.CloneOf(o.Project(project))
	if own := row.BranchesOf(b.GetWorkspace()); len(own) >= keptBranches {
		row.Branches = slices.DeleteFunc(row.Branches, func(old *projectpb.Branch) bool { return old == own[0] })
	}
	row.Branches = append(row.Branches, b)
	state.Put(o.WriteTx, row)
}

// dropBranches is called when a workspace is destroyed. Its last backup keeps them: see keepSettings.
func dropBranches(o *op, project, workspace string) {
	if len(o.Project(project).BranchesOf(workspace)) == 0 {
		return
	}
	row := proto.CloneOf(o.Project(project))
	row.Branches = slices.DeleteFunc(row.Branches, func(b *projectpb.Branch) bool { return b.GetWorkspace() == workspace })
	state.Put(o.WriteTx, row)
}

// branchTo returns the branch on which the data of a checkpoint serves again.
func branchTo(c *checkpointpb.Checkpoint, workspace, jobID string) *projectpb.Branch {
	b := &projectpb.Branch{
		Workspace: workspace,
		JobId:     jobID,
		SourceId:  cmp.Or(c.GetOriginal().GetId(), c.GetId()),
		SourceAt:  c.GetTakenAt(),
	}
	isSaved := c.GetSavedAt() != nil
	for _, v := range c.GetVolumes() {
		if v.GetBackupId() != "" || (!isSaved && v.GetId() != "") {
			b.Volumes = append(b.Volumes, v.GetName())
		}
	}
	for _, db := range c.GetDatabases() {
		isFromArchive := !isSaved && c.GetKept() == nil
		if db.GetRepository() != nil || (!isSaved && db.GetLsn() != "") || isFromArchive {
			b.Databases = append(b.Databases, db.GetName())
		}
	}
	return b
}

// branchAfterUpdate is called with the last step of an atomic update. A restore that has failed counts too if its data may
// have stayed: its revert was abandoned, or it was forced although it could not save a part.
func branchAfterUpdate(o *op, u *updatepb.Update, last updatepb.Step) {
	present := o.Checkpoint(u.GetCheckpointId())
	lacksVolume := slices.ContainsFunc(present.GetVolumes(), func(v *checkpointpb.Volume) bool { return v.GetFailure() != "" })
	lacksDatabase := slices.ContainsFunc(present.GetDatabases(), func(db *checkpointpb.Database) bool { return db.GetFailure() != "" })
	isAbandoned := last == updatepb.Step_STEP_FAIL && present != nil
	isCommitted := last == updatepb.Step_STEP_COMMIT
	job := o.Job(u.GetId())
	b := branchInPlace(o, job)
	if b == nil || (!isCommitted && !isAbandoned && !lacksVolume && !lacksDatabase) {
		return
	}

	// After a failure, a part has either the source's data or its former data. Both descend from the source, unless
	// another restore has left it behind in between.
	project := job.GetSpec().GetProject()
	if !isCommitted && o.active(nodeVersion10) && hasBranchedSinceSource(o.Project(project), b) {
		b.SourceId, b.SourceAt = "", nil
	}
	addBranch(o, project, b)
}

// hasBranchedSinceSource reports whether one of the parts of a new branch was restored after the time of its source.
func hasBranchedSinceSource(project *projectpb.Project, next *projectpb.Branch) bool {
	return slices.ContainsFunc(project.BranchesOf(next.GetWorkspace()), func(b *projectpb.Branch) bool {
		hasVolume := slices.ContainsFunc(b.GetVolumes(), func(name string) bool { return slices.Contains(next.GetVolumes(), name) })
		hasDatabase := slices.ContainsFunc(b.GetDatabases(), func(name string) bool { return slices.Contains(next.GetDatabases(), name) })
		return (hasVolume || hasDatabase) && b.GetCreatedAt().AsTime().After(next.GetSourceAt().AsTime())
	})
}

// branchInPlace returns the branch of a job that restores in place, or rolls data back, and nil for other jobs.
func branchInPlace(o *op, job *jobpb.Job) *projectpb.Branch {
	spec := job.GetSpec()
	if !spec.RollsBackData() {
		return nil
	}
	c := state.RestoreSource(o.Tx, spec)
	if c == nil {
		return nil
	}
	b := branchTo(c, spec.GetWorkspace(), job.GetId())
	if spec.GetCheckpoint().GetPoint() != nil {
		b.SourceId = ""
	}
	work := spec.GetCheckpoint().GetRestore()
	if source := o.Database(work.GetSourceId()); source != nil {
		b.SourceAt = timeInArchive(o, source, work)
	}
	if o.Copies(c.Volume(work.GetVolume()).GetId()).Snapshot(c.GetId()).GetOfUpdate() { // See branchToSnapshot.
		b.SourceAt = nil
	}
	if work.IsWhole() {
		for _, v := range o.CopiesOfWorkspace(spec.GetProject(), spec.GetWorkspace()) {
			if c.Volume(v.GetName()) == nil && v.InitialSnapshot() != nil { // It has returned to before its first use.
				b.Volumes = append(b.Volumes, v.GetName())
			}
		}
	}
	return b
}

// timeInArchive returns the time in the history for which a time in the archive of a database stands. A restored database
// is in its place a moment before its restore is committed, and such a time already lies on that restore's branch.
func timeInArchive(o *op, source *databasepb.Database, work *jobpb.RestoreWork) *timestamppb.Timestamp {
	for _, b := range o.Project(source.GetApp().GetProject()).BranchesOf(source.GetApp().GetWorkspace()) {
		committed := b.GetCreatedAt().AsTime()
		hasMadeIt := b.GetJobId() != "" && strings.HasPrefix(source.GetSpec().GetOrigin().GetRestoreId(), b.GetJobId())
		if hasMadeIt && !committed.Before(work.GetAt().AsTime()) {
			return timestamppb.New(committed.Add(time.Nanosecond))
		}
	}
	return work.GetAt()
}

// branchInSteps is called when the restore of a workspace has brought back all data.
func branchInSteps(o *op, r *projectpb.Restore, c *checkpointpb.Checkpoint) {
	b := branchTo(c, r.GetWorkspace(), r.GetId())
	if point := r.GetPoint(); point != nil {
		b.SourceId = ""
		b.SourceAt = point.GetTakenAt()
	}
	if r.GetNewest() { // The databases have got all of their archives.
		b.Databases = nil
	}
	addBranch(o, c.GetProject(), b)
}

// branchAfterAbandoned is called when a job begins to replace a workspace whose restore in steps is unfinished. That restore
// has recorded no branch, although any of its parts may have got its data. So these parts descend from no known state.
// The new job's backup may be nil. Its parts are left out, because they get their branch before they serve again.
func branchAfterAbandoned(o *op, project, workspace string, next *checkpointpb.Checkpoint) {
	r := o.WorkspaceRestore(project, workspace)
	abandoned := o.Checkpoint(r.GetCheckpointId())
	if abandoned == nil || !o.Unrestored(project, workspace) {
		return
	}
	parts, replaced := branchTo(abandoned, workspace, ""), branchTo(next, workspace, "")
	b := &projectpb.Branch{
		Workspace: workspace,
		Volumes:   slices.DeleteFunc(parts.Volumes, func(name string) bool { return slices.Contains(replaced.Volumes, name) }),
		Databases: slices.DeleteFunc(parts.Databases, func(name string) bool { return slices.Contains(replaced.Databases, name) }),
	}
	if len(b.Volumes)+len(b.Databases) > 0 {
		addBranch(o, project, b)
	}
}

// branchToSnapshot is called when a volume returns to a snapshot outside of an atomic update.
func branchToSnapshot(o *op, v *copiespb.Volume, s *copiespb.Snapshot) {
	b := &projectpb.Branch{
		Workspace: v.GetWorkspace(),
		JobId:     o.caller.job.GetId(),
		SourceId:  s.GetId(),
		SourceAt:  s.GetCreatedAt(),
		Volumes:   []string{v.GetName()},
	}
	if s.GetOfUpdate() { // These files have never served, and may descend from any earlier state.
		b.SourceAt = nil
	}
	addBranch(o, v.GetProject(), b)
}

// dropBranchIfAbandoned takes back what branchToSnapshot has recorded if a change of a volume gives up its restore, as
// the failure of its writer does. The volume then keeps the files that it had.
func dropBranchIfAbandoned(o *op, old, next *copiespb.Volume) {
	restore := old.GetHandover()
	isGivenUp := restore.GetSnapshotId() != "" && next.GetHandover().GetSnapshotId() == "" && next.GetGeneration() == old.GetGeneration()
	if !isGivenUp || old.GetPhase() != copiespb.Volume_PHASE_HANDOVER || !o.active(nodeVersion10) {
		return
	}

	row := proto.CloneOf(o.Project(old.GetProject()))
	at := slices.IndexFunc(row.GetBranches(), func(b *projectpb.Branch) bool {
		isOfVolume := b.GetWorkspace() == old.GetWorkspace() && slices.Equal(b.GetVolumes(), []string{old.GetName()})
		return isOfVolume && b.GetSourceId() == restore.GetSnapshotId() && proto.Equal(b.GetCreatedAt(), restore.GetStartedAt())
	})
	if at >= 0 { // The restores of atomic updates have no branch yet.
		row.Branches = slices.Delete(row.Branches, at, at+1)
		state.Put(o.WriteTx, row)
	}
}

// branchAfterRecreate records the return of a deleted part, which has no step but its job's end.
func branchAfterRecreate(o *op, job *jobpb.Job) {
	if job.GetState() != jobpb.State_STATE_SUCCEEDED {
		return
	}
	if b := branchInPlace(o, job); b != nil {
		addBranch(o, job.GetSpec().GetProject(), b)
	}
}

// branchAfterVolumeRestore does the same for the restore of a volume from its own backups.
func branchAfterVolumeRestore(o *op, job *jobpb.Job) {
	spec := job.GetSpec()
	if job.GetState() != jobpb.State_STATE_SUCCEEDED || spec.GetBackupAt() == nil {
		return
	}
	addBranch(o, spec.GetProject(), &projectpb.Branch{
		Workspace: spec.GetWorkspace(),
		JobId:     job.GetId(),
		SourceAt:  cmp.Or(spec.GetJournalUntil(), spec.GetBackupAt()),
		Volumes:   []string{spec.GetVolume()},
	})
}
