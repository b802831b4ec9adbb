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

// Upgrade takes a database to a newer major version. Its steps are Prepare, Copy and Switch, each of which returns a
// message for users. After an interruption, Settle takes their place.
//
// The servers keep clients out for as long as the job runs, and the replacement can be recorded only during that time.
// So the copy lacks no write, and a job that ends early leaves nothing blocked.
type Upgrade struct {
	Job   *Job
	Name  string
	Image string // the new base image

	source, successor *target
}

// Prepare starts an empty database with the new version, while the apps go on.
func (u *Upgrade) Prepare(ctx context.Context) (_ string, err error) {
	if _, err := u.Settle(ctx); err != nil {
		return "", err
	}
	if u.source, err = u.Job.open(ctx, u.Name); err != nil {
		return "", err
	}
	if err := u.check(ctx); err != nil {
		return "", err
	}
	t, err := u.source.newSibling(ctx, spareName(u.Name, ids.New()))
	if err != nil {
		return "", err
	}
	spec := t.db.GetSpec()
	spec.BaseImage = u.Image
	spec.UpgradeOf = u.Name
	spec.Format = ""
	if err := t.placeBeside(u.source); err != nil {
		return "", err
	}
	t.requested = proto.CloneOf(spec) // The new version must know all parameters.
	if err := t.provideImage(ctx, true); err != nil {
		return "", err
	}
	t.requested = nil // The dump creates the extensions, each in its schema.
	if old := u.source.db.GetSpec().GetFormat(); !t.engine.Traits().Upgrades(old, spec.GetFormat()) {
		_ = t.containers().Remove(ctx) // Only an image would be left.
		return "", errs.New(errs.Conflict, "it has %s, and %s has %s: name a newer major version",
			old, u.Image, spec.GetFormat())
	}
	if err := t.record(ctx, true); err != nil {
		return "", err
	}
	u.successor = t
	_, err = t.convergeMembers(ctx)
	return spec.GetFormat(), err
}

// check refuses a database of which no complete copy can be made.
func (u *Upgrade) check(ctx context.Context) error {
	if u.source.engine.Traits().Upgrades == nil {
		return errs.New(errs.Invalid, `only PostgreSQL is upgraded in this way: use "waypoint database restore -image"`)
	}
	if err := u.source.checkReach(); err != nil {
		return err
	}
	status, err := u.Job.Find(ctx, u.Name)
	if err != nil {
		return err
	}
	if status.GetDatabase().GetState() != databasepb.State_STATE_READY {
		return errs.New(errs.Conflict, `it is being created or destroyed: see "waypoint database status"`)
	}
	return u.Job.demand(ctx, status, database.ActionUpgrade, "check")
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

// Switch puts the copy in the place of the database.
func (u *Upgrade) Switch(ctx context.Context) (string, error) {
	return u.Job.Replace(ctx, &jobpb.DatabaseWork{Name: u.Name, With: u.successor.db.Name()})
}

// Discard removes the copy after a failure of Prepare or Copy.
func (u *Upgrade) Discard(ctx context.Context) {
	if u.successor != nil {
		u.successor.discard(ctx)
	}
}

// Settle finishes a replacement that has been recorded, and removes any copy that has not got so far.
func (u *Upgrade) Settle(ctx context.Context) (string, error) {
	list, err := u.Job.list(ctx)
	if err != nil {
		return "", err
	}
	for _, status := range list {
		if db := status.GetDatabase(); db.IsUpgradeOf(u.Name) {
			u.Job.printf("remove the unfinished copy %s", db.Name())
			if _, err := u.Job.Destroy(ctx, db.Name(), true); err != nil {
				return "", err
			}
		}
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
