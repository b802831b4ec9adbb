package databases

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/workspacepb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/errs"
	"waypoint/runner/projectfile"
)

// Recovery brings back one database of a checkpoint in the restore of a workspace. Each method can be repeated, and
// returns a message for users.
type Recovery struct {
	Job    *Job
	Work   *workspacepb.GetWorkResponse
	Saved  *checkpointpb.Database
	Images map[string]string // the names that the checkpoint's images have now
}

func (r Recovery) restoreID() string { return r.Work.GetRestore().GetId() }

// spareName returns the name that the restored database has while the present one still has its own.
func (r Recovery) spareName() string { return spareName(r.Saved.GetName(), r.restoreID()) }

// spareName returns a name for a database that is to replace the named one. It ends like an ID.
func spareName(name, id string) string {
	suffix := "-r" + strings.ToLower(id[max(0, len(id)-4):])
	return name[:min(len(name), projectfile.MaxDatabaseName-len(suffix))] + suffix
}

// Fetch makes a new database from the backups, and leaves a present database of that name as it is. A database that was
// left out of the backups is created empty if there is none.
func (r Recovery) Fetch(ctx context.Context) (string, error) {
	name := r.Saved.GetName()
	t, err := r.openReady(ctx, name)
	if err != nil {
		return "", err
	}
	if t != nil && r.Saved.GetRepository() == nil {
		_, err := t.startRenamed(ctx)
		return "it is not in the backup, and stays as it is", err
	}
	if t != nil && !t.db.IsRestoredBy(r.restoreID()) {
		if err := r.prepareToReplace(ctx, t); err != nil {
			return "", err
		}
		name = r.spareName()
		if t, err = r.openReady(ctx, name); err != nil {
			return "", err
		}
	}
	if t == nil {
		if t, err = r.create(ctx, name); err != nil {
			return "", err
		}
	}
	return r.finish(ctx, t)
}

// openReady returns the database with a name if it has data, and otherwise nil. It removes what an interrupted job has
// left under that name.
func (r Recovery) openReady(ctx context.Context, name string) (*target, error) {
	t, err := r.Job.open(ctx, name)
	switch {
	case errs.Is(err, errs.NotFound):
		return nil, nil
	case err != nil:
		return nil, err
	case t.db.GetState() == databasepb.State_STATE_READY:
		return t, nil
	}
	r.Job.printf("remove %s, which an interrupted job has left", name)
	_, err = r.Job.Destroy(ctx, name, true)
	return nil, err
}

// prepareToReplace refuses now what Install would refuse when the apps have stopped.
func (r Recovery) prepareToReplace(ctx context.Context, present *target) error {
	spec, saved := present.db.GetSpec(), r.Saved.GetRecord().GetSpec()
	if spec.GetEngine() != saved.GetEngine() || !sameAccount(spec, saved) {
		return errs.New(errs.Conflict, "it now has another engine, user or database than in the backup: "+
			`restore beside it with -as=NAME, or run "waypoint database destroy %s" first`, present.db.Name())
	}
	if present.wasRunning {
		if err := present.checkReach(); err != nil {
			return err
		}
	}
	if !r.Work.GetRestore().GetNewest() || present.db.GetId() != r.Saved.GetRecord().GetId() {
		return nil
	}
	status, err := present.Find(ctx, present.db.Name())
	if err != nil {
		return err
	}
	return present.completeArchive(ctx, status)
}

// create makes the database, and returns when its first member has all data. After a failure nothing of it is left.
func (r Recovery) create(ctx context.Context, name string) (*target, error) {
	spec := copySettings(r.Saved.GetRecord().GetSpec())
	engine, err := engines.Find(spec.GetEngine())
	if err != nil {
		return nil, err
	}
	t, err := r.Job.create(ctx, name, engine)
	if err != nil {
		return nil, err
	}
	proto.Merge(t.secrets, r.Work.GetDatabaseSecrets()[r.Saved.GetName()])
	t.db.Spec = spec
	spec.Origin = r.origin(engine)
	spec.Replaced = r.Saved.GetRecord().IsFormer()
	switch {
	case t.Disposable:
		makeDisposable(spec)
	case spec.GetStore().GetGateway() || r.Work.GetTrial():
		spec.Store = &backuppb.Store{} // The servers choose the repository.
	case spec.Location() != "":
		spec.Store.Path = path.Join(path.Dir(spec.GetStore().GetPath()), name+"-"+t.db.GetId())
	}
	wanted := 0 // as many members as this cluster has machines for
	if spec.GetWantedMembers() == 1 {
		wanted = 1
	}
	if spec.Placement, err = t.place(nil, wanted); err != nil {
		return nil, err
	}
	image := cmp.Or(r.Images[spec.GetImage()], spec.GetImage())
	if spec.Image, err = t.containers().Share(ctx, image, t.Programs.Entrypoint); err != nil {
		return nil, err
	}
	if err := t.record(ctx, true); err != nil {
		return nil, err
	}
	if err := t.bootstrap(ctx); err != nil {
		t.discard(ctx)
		return nil, fmt.Errorf("create it from %s: %w", cmp.Or(spec.GetOrigin().GetName(), "nothing"), err)
	}
	return t, nil
}

// origin says from where, and up to which change, the database is restored. It is nil without backups.
func (r Recovery) origin(engine database.Engine) *databasepb.Origin {
	store := r.Saved.GetRepository().GetStore()
	if store == nil {
		return nil
	}
	origin := &databasepb.Origin{Name: store.Location(), Store: store, RestoreId: r.restoreID()}
	switch {
	case r.Work.GetRestore().GetNewest():
	case engine.Traits().Snapshots: // The job that saves a checkpoint makes such a backup.
		origin.At = r.Work.GetCheckpoint().GetSavedAt()
	default:
		origin.At = r.Work.GetCheckpoint().GetTakenAt()
		origin.Lsn = r.Saved.GetLsn()
		origin.Timeline = r.Saved.GetTimeline()
	}
	return origin
}

// finish starts the rest of a database that has its data. Unless the database has a bucket of its own, it first loses
// the key with which it has read the backups.
func (r Recovery) finish(ctx context.Context, t *target) (string, error) {
	spec := t.db.GetSpec()
	if spec.Location() == "" || spec.GetStore().GetGateway() {
		t.secrets.Store = nil
	}
	if err := t.checkReach(); err != nil {
		return "", err
	}
	if err := t.record(ctx, true); err != nil {
		return "", err
	}
	if spec.GetOrigin() == nil {
		t.requested = spec // An empty database lacks its extensions.
	}
	status, err := t.renameAndConverge(ctx)
	switch {
	case spec.GetOrigin() == nil:
		return "it is not in the backup, and starts empty", err
	case spec.GetOrigin().GetAt() == nil:
		return "restored to its newest saved change: " + status.GetSummary(), err
	}
	return "restored: " + status.GetSummary(), err
}

// Install puts the fetched database in the place of the present one, which is kept under another name. No app may run.
// The message is "" if there was no present database.
func (r Recovery) Install(ctx context.Context) (string, error) {
	name := r.Saved.GetName()
	t, err := r.Job.open(ctx, name)
	if err != nil || t.db.IsRestoredBy(r.restoreID()) && t.db.GetRename() == nil {
		return "", err
	}
	if _, err := r.Job.Replace(ctx, &jobpb.DatabaseWork{Name: name, With: r.spareName(), Force: true}); err != nil {
		return "", err
	}
	if t, err = r.Job.open(ctx, name); err != nil {
		return "", err
	}
	if err := r.restorePassword(ctx, t); err != nil {
		return "", err
	}
	former, err := r.Job.findByID(ctx, t.db.GetRename().GetPartnerId())
	if former == nil {
		return "", err
	}
	return fmt.Sprintf(`its earlier data is in the database %s, until "waypoint database destroy %[1]s"`, former.Name()), nil
}

// restorePassword gives a database the password that its project file had at the checkpoint, and so its apps have. A
// replacement has given it the present one.
func (r Recovery) restorePassword(ctx context.Context, t *target) error {
	if !t.db.GetSpec().GetLogin().GetGivenPassword() {
		return nil
	}
	t.secrets.Password = r.Work.GetDatabaseSecrets()[r.Saved.GetName()].GetPassword()
	if err := t.record(ctx, true); err != nil {
		return err
	}
	status, err := t.converge(ctx)
	if err != nil {
		return err
	}
	return t.setPassword(ctx, status)
}

// Discard removes the database that Fetch has made beside a present one.
func (r Recovery) Discard(ctx context.Context) {
	t, err := r.Job.open(ctx, r.spareName())
	if err == nil && t.db.IsRestoredBy(r.restoreID()) {
		t.discard(ctx)
	}
}
