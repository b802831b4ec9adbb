package checkpointpb

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
)

// Volume returns the volume with a name, or nil.
func (x *Checkpoint) Volume(name string) *Volume {
	for _, v := range x.GetVolumes() {
		if v.GetName() == name {
			return v
		}
	}
	return nil
}

// Database returns the database with a name, or nil.
func (x *Checkpoint) Database(name string) *Database {
	for _, db := range x.GetDatabases() {
		if db.GetName() == name {
			return db
		}
	}
	return nil
}

// Stores returns the repositories that have the checkpoint's volumes and databases.
func (x *Checkpoint) Stores() (stores []*backuppb.Store) {
	for _, v := range x.GetVolumes() {
		if v.GetRepository() != nil {
			stores = append(stores, v.GetRepository().GetStore())
		}
	}
	for _, db := range x.GetDatabases() {
		if db.GetRepository() != nil {
			stores = append(stores, db.GetRepository().GetStore())
		}
	}
	return stores
}

// WithoutSecrets returns a copy that lacks all sealed fields.
func (x *Checkpoint) WithoutSecrets() *Checkpoint {
	shown := proto.CloneOf(x)
	if shown != nil {
		shown.Settings = nil
	}
	for _, v := range shown.GetVolumes() {
		if v.Repository != nil {
			v.Repository.Sealed = nil
		}
	}
	for _, db := range shown.GetDatabases() {
		if db.Repository != nil {
			db.Repository.Sealed = nil
		}
		if db.Record != nil {
			db.Record.Sealed = nil
		}
	}
	return shown
}
