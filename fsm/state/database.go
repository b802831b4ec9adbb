package state

import (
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
	for _, db := range tx.Databases(&apppb.Ref{Project: c.GetProject(), Workspace: c.GetWorkspace()}) {
		if db.GetState() != databasepb.State_STATE_READY || db.ArchiveOf(record) == nil {
			continue
		}
		if !db.Keeps(c.GetTakenAt().AsTime(), now) {
			return subject + " does not keep its backups that long"
		}
		return ""
	}
	return subject + " had its backups of that time in a destroyed database, or in a former bucket"
}
