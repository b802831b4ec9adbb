package databases

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/internal/ids"
)

// Upgrade takes a database to a newer major version. It is a swap, between whose Fetch and Install comes Copy. After an
// interruption, Settle takes the place of all steps.
//
// The servers keep clients out for as long as the job runs, and the replacement can be recorded only during that time.
// So the copy lacks no write, and a job that ends early leaves nothing blocked.
type Upgrade struct {
	Job   *Job
	Name  string
	Image string // the new base image

	source, successor *target
}

// Fetch starts an empty database with the new version, while the apps go on.
func (u *Upgrade) Fetch(ctx context.Context) (_ string, err error) {
	if _, err := u.Settle(ctx); err != nil {
		return "", err
	}
	if u.source, err = u.Job.open(ctx, u.Name); err != nil {
		return "", err
	}
	if err := u.check(ctx); err != nil {
		return "", err
	}
	from := u.source.asOrigin()
	from.spec.UpgradeOf = u.Name
	from.isSuccessor = true
	from.image = u.buildImage
	if u.successor, err = u.Job.createFrom(ctx, spareName(u.Name, ids.New()), from); err != nil {
		return "", err
	}
	_, err = u.successor.convergeMembers(ctx)
	return from.spec.GetFormat(), err
}

// buildImage gives the successor an image with the new version.
func (u *Upgrade) buildImage(ctx context.Context, t *target) error {
	spec := t.db.GetSpec()
	spec.BaseImage = u.Image
	spec.Format = ""
	t.requested = proto.CloneOf(spec) // The new version must know all parameters.
	if err := t.provideImage(ctx, true); err != nil {
		return err
	}
	t.requested = nil // The dump creates the extensions, each in its schema.
	if old := u.source.db.GetSpec().GetFormat(); !t.engine.Traits().Upgrades(old, spec.GetFormat()) {
		return errs.New(errs.Conflict, "it has %s, and %s has %s: name a newer major version", old, u.Image, spec.GetFormat())
	}
	return nil
}

// check refuses a database of which no complete copy can be made.
func (u *Upgrade) check(ctx context.Context) error {
	if u.source.engine.Traits().Upgrades == nil {
		return errs.New(errs.Invalid, `only PostgreSQL is upgraded in this way: use "waypoint restore -as=COPY -image=IMAGE %s"`, u.Name)
	}
	if err := u.source.checkReach(); err != nil {
		return err
	}
	if u.source.db.GetState() != databasepb.State_STATE_READY {
		return errs.New(errs.Conflict, `it is being created or destroyed: see "waypoint database status"`)
	}
	return u.Job.demand(ctx, u.source.status, database.ActionUpgrade, "check")
}

// Copy keeps all clients out of the database, and copies it.
func (u *Upgrade) Copy(ctx context.Context) (string, error) {
	u.source.db.Spec.BlockedBy = u.Job.Fence.GetJobId()
	if err := u.source.record(ctx, false); err != nil {
		return "", err
	}
	list, err := u.Job.list(ctx)
	if err != nil {
		return "", err
	}
	from := withName(list, u.Name)
	primary := from.With(databasepb.Role_ROLE_PRIMARY).GetInstanceId()
	into := withID(list, u.successor.db.GetId()).With(databasepb.Role_ROLE_PRIMARY).GetInstanceId()
	if primary == "" || into == "" {
		return "", errs.New(errs.Unavailable, "the database or its copy has lost its primary: try again")
	}
	u.Job.printf("block the clients of %s", u.Name)
	for _, m := range serving(from) { // A replica may become the primary.
		block := database.Command(database.ActionUpgrade, "block")
		if err := u.source.execIn(ctx, m.GetInstanceId(), block, nil, u.Job.Output, u.Job.Output); err != nil {
			return "", fmt.Errorf("block the clients of %s: %w", m.GetMember().GetName(), err)
		}
	}
	dump := func(ctx context.Context, to io.Writer) error {
		return u.source.execIn(ctx, primary, database.Command(database.ActionUpgrade, "dump"), nil, to, u.Job.Output)
	}
	r := receiver{target: u.successor, instance: into}
	err = r.transfer(ctx, dump, database.Command(database.ActionUpgrade, "load"))
	return "all databases and roles, with new statistics", err
}

// Install puts the copy in the place of the database.
func (u *Upgrade) Install(ctx context.Context) (string, error) {
	return u.Job.Replace(ctx, &jobpb.DatabaseWork{Name: u.Name, With: u.successor.db.Name()})
}

// Discard removes each copy that has not taken the place of the database.
func (u *Upgrade) Discard(ctx context.Context) error {
	return u.Job.destroyAll(ctx, func(db *databasepb.Database) bool { return db.IsUpgradeOf(u.Name) })
}

// Settle finishes a replacement that has been recorded, and removes any copy that has not got so far.
func (u *Upgrade) Settle(ctx context.Context) (string, error) {
	if err := u.Discard(ctx); err != nil {
		return "", err
	}
	list, err := u.Job.list(ctx)
	if err != nil {
		return "", err
	}
	rename := withName(list, u.Name).GetDatabase().GetRename()
	partner := withID(list, rename.GetPartnerId()).GetDatabase()
	isReplacing := rename.GetPending() || partner.GetRename().GetPending()
	// If a database has the previous name, Replace would begin another replacement.
	if isReplacing && withName(list, rename.GetPreviousName()) == nil {
		return u.Job.Replace(ctx, &jobpb.DatabaseWork{Name: u.Name, With: rename.GetPreviousName()})
	}
	return "it stays as it was", nil
}
