package databasepb

import (
	"slices"
	"strings"
	"time"
)

// MaxPredecessors is the limit of Origin.predecessors.
const MaxPredecessors = 64

// IsRestoredBy reports whether the database has got all of its data in the restore with this ID.
func (x *Database) IsRestoredBy(restoreID string) bool {
	return x.GetState() == State_STATE_READY && x.GetSpec().GetOrigin().GetRestoreId() == restoreID
}

// IsFormer reports whether another database has taken this one's place, so that no app uses it.
func (x *Database) IsFormer() bool { return x.GetSpec().GetReplaced() }

// Archives lists the repositories from which a database can be restored, oldest first. The last one is in use.
func (x *Database) Archives() []*Archive {
	list := slices.Clone(x.GetSpec().GetOrigin().GetPredecessors())
	if until := x.GetBackups().GetLocalUntil(); until != nil {
		list = append(list, &Archive{DatabaseId: x.GetId(), Until: until})
	}
	list = append(list, x.GetBackups().GetEarlier()...)
	current := &Archive{DatabaseId: x.GetId()}
	if x.GetSpec().Location() != "" {
		current.Store = x.GetSpec().GetStore()
	}
	return append(list, current)
}

// ArchiveOf returns the repository that an earlier record of this database or of a predecessor was using, or nil.
func (x *Database) ArchiveOf(record *Database) *Archive {
	store := record.GetSpec().GetStore()
	for _, a := range x.Archives() {
		samePath := a.GetStore() == nil || a.GetStore().GetPath() == store.GetPath()
		if a.GetDatabaseId() == record.GetId() && a.GetStore().GetBucket() == store.GetBucket() && samePath {
			return a
		}
	}
	return nil
}

// Keeps reports whether the database's retention still covers a time.
func (x *Database) Keeps(at, now time.Time) bool {
	return now.Sub(at) < max(x.GetSpec().GetBackupKeep().AsDuration(), 24*time.Hour)
}

// IsUpgradeOf reports whether the database was made to take the place of the named one, and has not done so yet.
func (x *Database) IsUpgradeOf(name string) bool {
	return x.GetSpec().GetUpgradeOf() == name && x.GetRename() == nil
}

// IsMadeBy reports whether an update has made the database on its way to a checkpoint.
func (x *Database) IsMadeBy(updateID string) bool {
	return strings.HasPrefix(x.GetSpec().GetOrigin().GetRestoreId(), updateID+"/")
}

// IsUnbroken reports whether there is a backup after which neither a failover nor a failure may have left a gap.
func (x *Backups) IsUnbroken(status *Status) bool {
	failedOver := status.With(Role_ROLE_PRIMARY).GetTimeline() > x.GetTimeline()
	return x.GetFullAt() != nil && x.GetStatus().UnresolvedFailure() == nil && !failedOver
}

// IsStopped reports whether a restore has replaced a database, and nobody has needed it under its new name since.
func (x *Database) IsStopped() bool {
	return x.IsFormer() && x.GetKeptFor() != "" && x.GetRename().GetPending()
}
