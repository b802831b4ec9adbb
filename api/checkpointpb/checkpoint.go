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

// Image returns the image with a name, or nil.
func (x *Checkpoint) Image(name string) *Image {
	for _, image := range x.GetImages() {
		if image.GetName() == name {
			return image
		}
	}
	return nil
}

// WithoutJournal names the databases of a saved checkpoint that the journal does not follow. Caches do not count.
func (x *Checkpoint) WithoutJournal() (parts []string) {
	for _, db := range x.GetDatabases() {
		isNeeded := !db.GetRecord().IsFormer() && !db.GetRecord().GetSpec().GetCache()
		if isNeeded && db.GetLsn() == "" && db.GetRepository() != nil {
			parts = append(parts, "database "+db.GetName())
		}
	}
	return parts
}

// Deployments returns the IDs of the deployments that served, by the names of their apps.
func (x *Checkpoint) Deployments() map[string]string {
	ids := map[string]string{}
	for _, app := range x.GetApps() {
		ids[app.GetName()] = app.GetDeploymentId()
	}
	return ids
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

// IsOpen reports whether the change that follows a kept checkpoint has not ended.
func (x *Kept) IsOpen() bool { return x != nil && x.GetOutcome() == Kept_OUTCOME_UNSPECIFIED }

// HasFailed reports whether the change has failed, and has left the workspace as it was by then.
func (x *Kept) HasFailed() bool { return x.GetOutcome() == Kept_OUTCOME_FAILED }

// IsRepeatedFailure reports whether the change follows one that has failed, and has not succeeded either.
func (x *Kept) IsRepeatedFailure() bool {
	return x.GetAfterFailure() && x.GetOutcome() != Kept_OUTCOME_SUCCEEDED
}

// Find returns the rollback to the checkpoint with an ID, or the preferred one if the ID is empty. It may return nil.
func (x *ListRollbacksResponse) Find(id string) *Rollback {
	for _, r := range x.GetRollbacks() {
		if r.GetCheckpoint().GetId() == id || (id == "" && r.GetPreferred()) {
			return r
		}
	}
	return nil
}

// IsWhole reports whether a saved checkpoint has all parts of its workspace, and the bucket has all of their objects.
func (x *Checkpoint) IsWhole() bool { return !x.GetPartial() && len(x.GetMissing()) == 0 }
