package state

import (
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
)

func databaseTable() *table[*databasepb.Database] {
	return &table[*databasepb.Database]{
		name: "databases",
		id:   func(k key, d *databasepb.Database) key { return k.str(d.GetId()) },
		indexes: []index[*databasepb.Database]{
			{name: "app", key: func(k key, d *databasepb.Database) key { return k.ref(d.GetApp()) }},
		},
	}
}

// DatabaseAAD returns the associated data that the secrets of a database are sealed with.
func DatabaseAAD(id string) []byte { return []byte("database/" + id) }

// Database returns the database with an ID.
func (tx *Tx) Database(id string) *databasepb.Database {
	return tx.tables.databases.get(tx, key{}.str(id))
}

// Databases lists the databases that match, by project, name and workspace. The app in ref is the database's name.
func (tx *Tx) Databases(ref *apppb.Ref) []*databasepb.Database {
	rows := tx.tables.databases.ascend(tx, "app", refPrefix(ref))
	return first(rows, 0, func(d *databasepb.Database) bool { return matches(ref, d.GetApp()) })
}

// IsBlocked reports whether an upgrade keeps clients out of a database. Apps reach a replaced database until it has
// restarted under its new name, so it stays blocked until then.
func (tx *Tx) IsBlocked(db *databasepb.Database) bool {
	jobID := db.GetSpec().GetBlockedBy()
	isLeaving := db.IsFormer() && db.GetRename().GetPending()
	return jobID != "" && (isLeaving || tx.Job(jobID).GetState() == jobpb.State_STATE_RUNNING)
}

// DatabaseObstacle says for users why a PostgreSQL database cannot go back to a checkpoint. It is "" if it can.
func (tx *Tx) DatabaseObstacle(c *checkpointpb.Checkpoint, saved *checkpointpb.Database, now time.Time) string {
	record := saved.GetRecord()
	subject := "database " + saved.GetName()
	switch {
	case record.IsFormer():
		return ""
	case record.GetBackups().GetFullAt() == nil || record.GetBackups().GetStatus().UnresolvedFailure() != nil:
		return subject + " had no working backups at that time"
	case len(tx.Databases(record.GetApp())) == 0:
		return subject + " no longer exists"
	}
	holder := ArchiveHolder(tx, record)
	switch {
	case holder == nil:
		return subject + " had its backups of that time in a destroyed database, or in a former bucket"
	case !ArchiveReaches(tx, holder, c.GetTakenAt().AsTime(), now):
		return subject + " does not keep its backups that long"
	}
	return ""
}

// IsSpare reports whether a restore or a rollback has made a database to replace another one, which it has not done.
func IsSpare(db *databasepb.Database) bool {
	owner := db.GetSpec().GetOrigin().GetRestoreId()
	if owner == "" || db.GetRename() != nil {
		return false
	}
	return IsOfRollback(db) || strings.HasSuffix(db.Name(), "-r"+strings.ToLower(owner[max(0, len(owner)-4):]))
}

// IsOfRollback reports whether an atomic update has made a database on its way back.
func IsOfRollback(db *databasepb.Database) bool {
	return strings.Contains(db.GetSpec().GetOrigin().GetRestoreId(), "/")
}

// IsKeptForBackup reports whether a restore has replaced a database, which now ends with that restore's backup.
func IsKeptForBackup(db *databasepb.Database) bool { return db.IsFormer() && db.GetKeptFor() != "" }
