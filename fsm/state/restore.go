package state

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/internal/backup"
)

// This file says from what a workspace can go back.

// MaxCopyAttempts is how many jobs try to save the state from before an update.
const MaxCopyAttempts = 3

// RestoreSource returns a checkpoint with just the parts that a restore in place brings back, or nil if its source is
// gone. The checkpoint is made up if that source is a snapshot, or a time in the archive of a database.
func RestoreSource(tx *Tx, spec *jobpb.Spec) *checkpointpb.Checkpoint {
	id, work := spec.GetCheckpoint().GetId(), spec.GetCheckpoint().GetRestore()
	fromBucket := spec.RestoreMode().ReadsBucket()
	switch {
	case work.GetSourceId() != "":
		return archiveAsSource(tx, spec)
	case work.GetVolume() != "" && !fromBucket:
		return snapshotAsSource(tx, spec)
	}
	c := AtPoint(tx, tx.Checkpoint(id), spec.GetCheckpoint().GetPoint())
	isAtItsPlace := c.GetKept() != nil
	if fromBucket {
		isAtItsPlace = c.GetSavedAt() != nil
	}
	if !isAtItsPlace || WorkspaceOf(c) != WorkspaceOf(spec) {
		return nil
	}
	isWhole := work.IsWhole()
	c.Databases = slices.DeleteFunc(c.Databases, func(db *checkpointpb.Database) bool {
		if fromBucket && db.GetRepository() == nil {
			return true
		}
		return db.GetName() != work.GetDatabase() && (!isWhole || db.GetRecord().IsFormer())
	})
	if isWhole {
		return c // A volume that is left out must not count as a newer one, so it stays in the list.
	}
	c.Apps = nil
	c.Volumes = slices.DeleteFunc(c.Volumes, func(v *checkpointpb.Volume) bool {
		return v.GetName() != work.GetVolume() || v.GetBackupId() == ""
	})
	if len(c.GetVolumes())+len(c.GetDatabases()) == 0 {
		return nil
	}
	return c
}

func snapshotAsSource(tx *Tx, spec *jobpb.Spec) *checkpointpb.Checkpoint {
	v := tx.CopiesNamed(spec.GetProject(), spec.GetWorkspace(), spec.GetCheckpoint().GetRestore().GetVolume())
	s := v.Snapshot(spec.GetCheckpoint().GetId())
	if !s.IsListed() {
		return nil
	}
	return &checkpointpb.Checkpoint{
		Id:        s.GetId(),
		Project:   spec.GetProject(),
		Workspace: spec.GetWorkspace(),
		TakenAt:   s.GetCreatedAt(),
		Volumes:   []*checkpointpb.Volume{{Name: v.GetName(), Id: v.GetId(), SnapshotId: s.GetId()}},
	}
}

func archiveAsSource(tx *Tx, spec *jobpb.Spec) *checkpointpb.Checkpoint {
	work := spec.GetCheckpoint().GetRestore()
	record := proto.CloneOf(tx.Database(work.GetSourceId()))
	if record.GetSpec() == nil || WorkspaceOf(record.GetApp()) != WorkspaceOf(spec) {
		return nil
	}
	record.Spec.Replaced = false // It was in use at that time.
	return &checkpointpb.Checkpoint{
		Id:        record.GetId(),
		Project:   spec.GetProject(),
		Workspace: spec.GetWorkspace(),
		TakenAt:   work.GetAt(),
		Databases: []*checkpointpb.Database{{Name: work.GetDatabase(), Record: record}},
	}
}

// ArchiveHolder returns the database that has the backups which an earlier record of a database was using, or nil.
func ArchiveHolder(tx *Tx, record *databasepb.Database) *databasepb.Database {
	ref := &apppb.Ref{Project: record.GetApp().GetProject(), Workspace: record.GetApp().GetWorkspace()}
	for _, db := range tx.Databases(ref) {
		if db.GetState() == databasepb.State_STATE_READY && db.ArchiveOf(record) != nil {
			return db
		}
	}
	return nil
}

// DatabaseRetention returns how far back the backups of a database must reach. That is at least as far as the ways back
// that users were promised. With a bucket, it is also as far as the cluster's minimum, and as the oldest saved checkpoint
// that has the database.
func DatabaseRetention(tx *Tx, db *databasepb.Database, now time.Time) time.Duration {
	const margin = time.Hour // Backups expire when the next one ends, and by their member's clock.
	keep := db.GetSpec().GetBackupKeep().AsDuration()
	location := db.GetSpec().Location()
	usesBucket := location != "" && tx.Bucket() != nil
	if usesBucket {
		keep = max(keep, backup.MinKeep(tx.Bucket()))
	}
	isOwnStore := func(s *backuppb.Store) bool { return s.Location() == location }
	for _, c := range tx.Checkpoints(db.GetApp().GetProject(), db.GetApp().GetWorkspace()) {
		isSaved := usesBucket && slices.ContainsFunc(c.Stores(), isOwnStore)
		if isSaved || promisesArchive(c, db, now) {
			return max(keep, now.Sub(c.GetTakenAt().AsTime())+margin)
		}
	}
	return keep
}

// promisesArchive reports whether a checkpoint needs the backups of a database, and a user was told that it still works.
// That holds for the requested backups on the machines, and for those from before restores and rollbacks.
func promisesArchive(c *checkpointpb.Checkpoint, db *databasepb.Database, now time.Time) bool {
	isRequested := c.GetKept() != nil && c.GetReason() == backuppb.Reason_REASON_REQUEST
	isInTime := now.Sub(c.GetTakenAt().AsTime()) <= backup.KeepRequested
	needsIt := func(saved *checkpointpb.Database) bool {
		return saved.GetLsn() != "" && db.ArchiveOf(saved.GetRecord()) != nil
	}
	return (isRequested || c.GetKept().GetUndo()) && isInTime && slices.ContainsFunc(c.GetDatabases(), needsIt)
}

// IsDispensable reports whether the cluster may destroy a database by itself: it is a spare, or a restore has replaced
// it, that restore's backup has ended, and no other way back needs it.
func IsDispensable(tx *Tx, db *databasepb.Database, now time.Time) bool {
	if !IsKeptForBackup(db) {
		return IsSpare(db)
	}
	needsIt := func(c *checkpointpb.Checkpoint) bool {
		isOver := c.GetSavedAt() != nil && now.Sub(c.GetTakenAt().AsTime()) > backup.KeepRequested // The bucket has the rows.
		return (c.GetId() == db.GetKeptFor() && !isOver) || promisesArchive(c, db, now)
	}
	return !slices.ContainsFunc(tx.Checkpoints(db.GetApp().GetProject(), db.GetApp().GetWorkspace()), needsIt)
}

// ArchiveReaches reports whether the backups of a database still cover a time.
func ArchiveReaches(tx *Tx, db *databasepb.Database, at, now time.Time) bool {
	return db.Keeps(at, now) || now.Sub(at) < DatabaseRetention(tx, db, now)
}

// IsBetweenArchives reports whether a time lies in the move of a database to its present repository. The repository before
// may lack the last minutes, and the present one begins with its first backup.
func IsBetweenArchives(db *databasepb.Database, at time.Time) bool {
	const lastMinutes = 2 * time.Minute
	earlier, firstAt := db.GetBackups().GetEarlier(), db.GetBackups().GetFirstAt()
	if len(earlier) == 0 || at.Before(earlier[len(earlier)-1].GetUntil().AsTime().Add(-lastMinutes)) {
		return false
	}
	return firstAt == nil || at.Before(firstAt.AsTime())
}

// AwaitsCopy reports whether the bucket should get a kept checkpoint, and can. The checkpoint may be nil. Plain volumes
// and Redis have nothing of its instant, so a workspace with them has no such backups.
func AwaitsCopy(tx *Tx, c *checkpointpb.Checkpoint) bool {
	kept := c.GetKept()
	precedesUpdate := len(kept.GetDeployments()) > 0 && !kept.IsOpen() && len(c.GetApps()) > 0
	isSinceSetup := c.GetTakenAt().AsTime().After(tx.backupsBegan().AsTime())
	if !precedesUpdate || !isSinceSetup || kept.GetCopies() >= MaxCopyAttempts || CheckSnapshots(tx, c) != nil {
		return false
	}
	isCopy := func(other *checkpointpb.Checkpoint) bool { return other.GetOriginal().GetId() == c.GetId() }
	if slices.ContainsFunc(tx.Checkpoints(c.GetProject(), c.GetWorkspace()), isCopy) {
		return false
	}
	lacksFiles := func(v *checkpointpb.Volume) bool {
		return v.GetId() == "" && !tx.Project(c.GetProject()).LeavesOut(c.GetWorkspace(), v.GetName())
	}
	lacksRows := func(db *checkpointpb.Database) bool {
		record := db.GetRecord()
		now := tx.Database(record.GetId())
		hasInstant := db.GetLsn() != "" || (record.GetSpec().GetCache() && tx.Meta().NodeVersion >= 8)
		isArchived := hasInstant && record.GetBackups().GetFullAt() != nil
		isInPlace := now.Name() == db.GetName() && now.GetSpec().Location() == record.GetSpec().Location()
		return !record.GetSpec().GetLeftOut() && !(isArchived && isInPlace)
	}
	return !slices.ContainsFunc(c.GetVolumes(), lacksFiles) && !slices.ContainsFunc(c.GetDatabases(), lacksRows)
}

// HasOnlyLostDatabases reports whether a checkpoint is the last one of databases that no longer exist, and has no files
// that their rows must match, nor other versions than those that have written the last rows. All of their archives
// is then the best that is left.
func HasOnlyLostDatabases(tx *Tx, c *checkpointpb.Checkpoint) bool {
	exists := func(db *checkpointpb.Database) bool { return tx.Database(db.GetRecord().GetId()) != nil }
	isSaved := func(v *checkpointpb.Volume) bool { return v.GetBackupId() != "" }
	all := tx.Checkpoints(c.GetProject(), c.GetWorkspace())
	isWhole := func(later *checkpointpb.Checkpoint) bool { return later.GetSavedAt() != nil && !later.GetPartial() }
	own := slices.IndexFunc(all, func(other *checkpointpb.Checkpoint) bool { return other.GetId() == c.GetId() }) // c may be a copy
	isLast := !slices.ContainsFunc(all[own+1:], isWhole) && LastOutline(tx, c) == nil
	return isLast && len(c.GetDatabases()) > 0 &&
		!slices.ContainsFunc(c.GetDatabases(), exists) && !slices.ContainsFunc(c.GetVolumes(), isSaved)
}
