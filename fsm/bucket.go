package fsm

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// bucketSet gives the cluster a bucket, or changes how it is reached. With another folder, the backups begin anew.
func bucketSet(o *op, c *commandpb.BucketSet) (*commandpb.Result, error) {
	if c.GetSchedule() != nil && o.active(nodeVersion7) {
		return setSchedule(o, c.GetSchedule())
	}
	given := c.GetSettings()
	old := o.Bucket()
	isNew := given.GetFolder() != old.GetFolder()
	switch {
	case given.GetFolder() == "" || given.GetStore().GetBucket() == "" || len(given.GetSealedSecrets()) == 0:
		return nil, errs.New(errs.Invalid, "a bucket needs a name, a folder and secrets")
	case old != nil && old.GetRecipient() != given.GetRecipient():
		return nil, errs.New(errs.Conflict, "somebody has set up backups at the same time: repeat the command")
	case isNew && (old.Restoring() || old.Trial()):
		return nil, errs.New(errs.Conflict, "the cluster is being restored from %s: finish that first", old.Location())
	}
	row := proto.CloneOf(old)
	if isNew {
		row = &bucketpb.Settings{Folder: given.GetFolder(), Recipient: given.GetRecipient(), CreatedAt: o.now}
		row.Schedule = old.GetSchedule()
	}
	row.Store = given.GetStore()
	row.SealedSecrets = given.GetSealedSecrets()
	state.Put(o.WriteTx, row)
	moveDatabaseBackups(o)
	if isNew {
		forgetSavedCheckpoints(o)
	}
	return done(row.GetFolder()), nil
}

func setSchedule(o *op, given *bucketpb.Schedule) (*commandpb.Result, error) {
	row := proto.CloneOf(o.Bucket())
	if row == nil {
		return nil, errs.New(errs.Conflict, "%s", o.BucketObstacle())
	}
	row.Schedule = &bucketpb.Schedule{
		Every:   cmp.Or(given.GetEvery(), row.GetSchedule().GetEvery()),
		MinKeep: cmp.Or(given.GetMinKeep(), row.GetSchedule().GetMinKeep()),
	}
	state.Put(o.WriteTx, row)
	return done(row.GetFolder()), nil
}

// forgetSavedCheckpoints deletes the rows of backups that the cluster can no longer reach. Their folder keeps them.
func forgetSavedCheckpoints(o *op) {
	for _, c := range o.Checkpoints("", "") {
		if c.GetSavedAt() != nil {
			deleteCheckpoint(o, c)
		}
	}
}

// moveDatabaseBackups points the databases that have no bucket of their own at the cluster's present folder.
func moveDatabaseBackups(o *op) {
	for _, old := range o.Databases(nil) {
		row := proto.CloneOf(old)
		row.Spec = withDefaultStore(o, old)
		if row.GetSpec().Location() != old.GetSpec().Location() {
			restartBackups(o, row, old)
			state.Put(o.WriteTx, row)
		}
	}
}

// withDefaultStore returns the spec of a database with its repository in the cluster's bucket, if it is to have one.
// Callers never choose that repository, because the members get a key for it.
func withDefaultStore(o *op, db *databasepb.Database) *databasepb.Spec {
	spec := proto.CloneOf(db.GetSpec())
	if spec == nil || !o.active(nodeVersion6) {
		return spec
	}
	// The bucket of a backup block still belongs to the cluster beside which a trial runs.
	if spec.GetStore().GetGateway() || o.Bucket().Trial() {
		spec.Store = &backuppb.Store{}
	}
	needsStore := spec.Location() == "" && !spec.GetDisposable() && !spec.GetLeftOut()
	if needsStore && o.Bucket().Writable() {
		ref := db.GetApp()
		name := db.FirstName() + "-" + db.GetId()
		spec.Store = o.Bucket().Repository(bucketpb.Databases, ref.GetProject(), ref.GetWorkspace(), name)
	}
	return spec
}

// restartBackups records that a database has got a store which has none of its backups.
func restartBackups(o *op, row, old *databasepb.Database) {
	backups := row.GetBackups()
	hadLocalBackups := old.GetSpec().Location() == "" && backups.GetStatus().GetBackedUpAt() != nil
	if hadLocalBackups && row.GetSpec().GetStore().GetGateway() {
		backups.LocalUntil = o.now
	}
	backups.Status = &backuppb.Status{Since: o.now}
	backups.FullAt = nil
	backups.FirstAt = nil
}

// checkOrigin refuses an origin in the cluster's bucket that belongs to another workspace, because the members get a
// key that reads it. Only the job that fills a fork may name the fork's source.
func checkOrigin(o *op, db *databasepb.Database) error {
	store := db.GetSpec().GetOrigin().GetStore()
	recorded := o.Database(db.GetId()).GetSpec().GetOrigin().GetStore()
	if !o.active(nodeVersion6) || !store.GetGateway() || proto.Equal(store, recorded) {
		return nil
	}
	ref := db.GetApp()
	place, isKnown := o.Bucket().PlaceOf(store)
	isOfProject := isKnown && place.Kind == bucketpb.Databases && place.Project == ref.GetProject()

	job := o.caller.job
	restores := job.GetSpec().GetOperation() == jobpb.Operation_OPERATION_WORKSPACE_RESTORE
	isAuthorized := restores || job.GetSpec().GetCheckpoint().GetRestore().GetFromBucket() // by checkMayRestore
	if !isAuthorized && isOfFormerProject(o, ref.GetProject(), store) {
		return errs.New(errs.PermissionDenied, "%q has the backups of a destroyed project: "+
			`ask an admin to run %q`, store.Location(), o.Reworded("waypoint backup restore", "waypoint restore"))
	}
	fillsFork := restores || job != nil && o.ForkMadeBy(job.GetId()) != nil
	isOfSource := fillsFork && place.Workspace == o.Fork(ref.GetProject(), ref.GetWorkspace()).GetFrom()
	if isOfProject && (place.Workspace == ref.GetWorkspace() || isOfSource) {
		return nil
	}
	return errs.New(errs.PermissionDenied, "%q is not where the cluster has backed up a database of workspace %s: "+
		"for another store, give the database a backup block with its key", store.Location(), ref.GetWorkspace())
}

// isOfFormerProject reports whether a repository has the backups of a destroyed project of this name.
func isOfFormerProject(o *op, project string, store *backuppb.Store) bool {
	for _, c := range o.Checkpoints(project, "") {
		for _, saved := range c.Stores() {
			if saved.Location() == store.Location() && o.IsOfFormerProject(c) {
				return true
			}
		}
	}
	return false
}

// hasSavedID reports whether a checkpoint of a database's project has a database with its ID. A new database with
// that ID would get the key for the old one's repository.
func hasSavedID(o *op, db *databasepb.Database) bool {
	for _, c := range o.Checkpoints(db.GetApp().GetProject(), "") {
		for _, saved := range c.GetDatabases() {
			if saved.GetRecord().GetId() == db.GetId() {
				return true
			}
		}
	}
	return false
}
