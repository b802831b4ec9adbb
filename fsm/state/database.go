package state

import (
	"waypoint/api/apppb"
	"waypoint/api/databasepb"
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
