package databases

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/projectfile"
)

// cleanupTimeout is how long removing a restore that has failed may take, also in a job that was canceled.
const cleanupTimeout = 2 * time.Minute

// Restore creates a database from the backups of another one, with the same settings and new passwords. If the
// restore fails, nothing of the new database is left.
func (j *Job) Restore(ctx context.Context, work *jobpb.DatabaseWork) (*databasepb.Status, error) {
	if !projectfile.ValidDatabaseName(work.GetAs()) {
		return nil, errs.New(errs.Invalid, "the name %q %s", work.GetAs(), projectfile.DatabaseNameRule)
	}
	if j.Disposable {
		return nil, errs.New(errs.Conflict,
			`a fork or a preview has no backups: for earlier data, use "waypoint workspace fork -at" on its source`)
	}
	taken, err := j.Find(ctx, work.GetAs())
	if err != nil {
		return nil, err
	}
	if taken != nil {
		return nil, errs.New(errs.AlreadyExists, "there is a database %s already, and a restore never replaces one: "+
			"choose another name with -as", work.GetAs())
	}
	source, err := j.open(ctx, work.GetName())
	// The copy belongs beside its source, not on whichever machine the command happens to run.
	if err == nil && !source.hostIsLost() {
		err = source.checkReach()
	}
	if err != nil {
		return nil, err
	}
	t, err := source.newSibling(ctx, work.GetAs())
	if err != nil {
		return nil, err
	}
	if err := t.inherit(ctx, source, work); err != nil {
		return nil, err
	}
	if err := t.record(ctx, true); err != nil {
		return nil, err
	}
	status, err := t.converge(ctx)
	if err != nil && t.db.GetState() == databasepb.State_STATE_CREATING {
		t.discard(ctx)
	}
	if err == nil && t.engine.Traits().Snapshots {
		if err := t.exec(ctx, status, nil, database.ActionRestored); err != nil {
			t.printf("see \"waypoint logs -app=%s\" for the time of the backup: %v", work.GetAs(), err)
		}
	}
	return status, err
}

// discard removes a database that has not got its data, also in a job that was canceled.
func (t *target) discard(ctx context.Context) {
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := t.destroy(cleanup); err != nil {
		t.printf(`remove what is left with "waypoint database destroy %s -workspace=%s": %v`,
			t.db.Name(), t.Workspace, err)
	}
}

// newSibling returns a new database with the settings of this one, and a repository of its own. It is not recorded yet.
func (t *target) newSibling(ctx context.Context, name string) (*target, error) {
	sibling, err := t.create(ctx, name, t.engine)
	if err != nil {
		return nil, err
	}
	spec := copySettings(t.db.GetSpec())
	if spec.Location() != "" {
		spec.Store.Path = path.Join(path.Dir(spec.GetStore().GetPath()), name+"-"+sibling.db.GetId())
	}
	sibling.db.Spec = spec
	sibling.secrets.Store = t.secrets.GetStore()
	return sibling, nil
}

// copySettings returns a copy of a spec without the history of its database.
func copySettings(from *databasepb.Spec) *databasepb.Spec {
	spec := proto.CloneOf(from)
	spec.Origin = nil
	spec.Replaced = false
	spec.BlockedBy = ""
	spec.UpgradeOf = ""
	return spec
}

// inherit sets the origin, the place and the image of a restored database.
func (t *target) inherit(ctx context.Context, source *target, work *jobpb.DatabaseWork) (err error) {
	spec := t.db.GetSpec()
	store := proto.CloneOf(source.db.GetSpec().GetStore())
	spec.Origin = &databasepb.Origin{Name: source.db.Name(), Store: store, At: work.GetAt()}
	status, err := t.Find(ctx, source.db.Name())
	if err != nil {
		return err
	}
	if work.GetFrom() != "" {
		err = setLocation(spec.Origin, work.GetFrom())
	} else {
		archive := source.archiveAt(work.GetAt())
		if archive.GetUntil() == nil {
			err = source.completeArchive(ctx, status)
		}
		if err == nil {
			err = t.readFrom(archive, source, status)
		}
	}
	if err != nil {
		return err
	}
	if spec.Placement, err = t.place(nil, source.membersToKeep()); err != nil {
		return err
	}
	return t.inheritImage(ctx, source, work)
}

// inheritImage gives a restored database the image of its source. If that image is gone, or the user has named
// another one, it makes a new image. The tag of the base image may have moved since, so any program that reads the
// backups will do.
func (t *target) inheritImage(ctx context.Context, source *target, work *jobpb.DatabaseWork) (err error) {
	spec := t.db.GetSpec()
	from := source.db.GetSpec()
	if work.GetImage() == "" && source.isHere() {
		spec.Image, err = t.containers().Share(ctx, from.GetImage(), t.Programs.Entrypoint)
		if err == nil {
			return t.provideImage(ctx, false)
		}
		if ctx.Err() != nil {
			return err
		}
		t.printf("cannot use the image of %s, making a new one: %v", source.db.Name(), err)
	}
	spec.BaseImage = cmp.Or(work.GetImage(), from.GetBaseImage())
	spec.Format = "" // so that provideImage accepts any format; the check below is the one for backups
	if err := t.provideImage(ctx, true); err != nil {
		return err
	}
	switch {
	case spec.GetFormat() == from.GetFormat():
	case work.GetFrom() != "": // the format of another database's backups is not known
	case t.engine.Traits().Restores(from.GetFormat(), spec.GetFormat()):
		t.printf("the backups are of %s, and are restored with %s", from.GetFormat(), spec.GetFormat())
	default:
		return errs.New(errs.Conflict, "the backups are of %s, which %s cannot read, since it has %s: "+
			"name an image with the version of the backups with -image",
			from.GetFormat(), spec.GetBaseImage(), spec.GetFormat())
	}
	return nil
}

// setLocation points an origin at other backups in its store.
func setLocation(origin *databasepb.Origin, location string) error {
	rest, isS3 := strings.CutPrefix(location, "s3://")
	bucket, dir, _ := strings.Cut(strings.TrimRight(rest, "/"), "/")
	hasSpaceOrControl := strings.ContainsFunc(rest, func(r rune) bool { return r <= ' ' })
	switch {
	case !isS3 || bucket == "" || dir == "" || hasSpaceOrControl:
		return errs.New(errs.Invalid, `-from must be like "s3://BUCKET/PATH/default/db-ID", not %q`, location)
	case origin.GetStore().GetBucket() == "":
		return errs.New(errs.Invalid, "-from needs the store and the keys of database %s, which has none: "+
			`add a backup block with them and run "waypoint up"`, origin.GetName())
	}
	origin.Name = location
	origin.Store.Bucket = bucket
	origin.Store.Path = dir
	return nil
}

// archiveAt returns the repository from which a time is restored. A nil time stands for the newest data.
func (t *target) archiveAt(at *timestamppb.Timestamp) *databasepb.Archive {
	for _, a := range t.db.GetSpec().GetOrigin().GetPredecessors() {
		if at != nil && !at.AsTime().After(a.GetUntil().AsTime()) {
			return a
		}
	}
	all := t.db.Archives()
	if t.usesEarlierBackups(at) {
		return all[len(all)-2]
	}
	return all[len(all)-1]
}

// readFrom points the origin at a repository of its source. If that, or one to inherit, is on the source's machines, the
// first member is placed there.
func (t *target) readFrom(archive *databasepb.Archive, source *target, status *databasepb.Status) error {
	origin := t.db.GetSpec().GetOrigin()
	origin.Store = archive.GetStore()
	if archive.GetDatabaseId() != source.db.GetId() {
		origin.PredecessorId = archive.GetDatabaseId()
	}
	isOnMachines := func(a *databasepb.Archive) bool { return a.GetStore() == nil }
	if !isOnMachines(archive) && !slices.ContainsFunc(origin.GetPredecessors(), isOnMachines) {
		return nil
	}
	origin.Volume = source.containers().Volume(backupsVolume)
	return t.beginAt(source, status)
}

// usesEarlierBackups reports whether a time lies before the database's first backup to the cluster's bucket, while its
// machines still have the backups from before. It then tells the user. A nil time stands for the newest data.
func (t *target) usesEarlierBackups(at *timestamppb.Timestamp) bool {
	backups := t.db.GetBackups()
	if backups.GetLocalUntil() == nil || !t.db.GetSpec().GetStore().GetGateway() {
		return false
	}
	first := backups.GetFirstAt()
	if first != nil && (at == nil || !at.AsTime().Before(first.AsTime())) {
		return false
	}
	t.printf("the bucket has no such backup of %s: using those on its machines, which end at %s UTC",
		t.db.Name(), backups.GetLocalUntil().AsTime().Format(time.DateTime))
	return true
}

// completeArchive lets a database that still runs archive its newest changes. A database that does not run is
// restored without them.
func (t *target) completeArchive(ctx context.Context, status *databasepb.Status) error {
	if t.db.GetBackups().GetStatus().GetBackedUpAt() == nil {
		return errs.New(errs.NotFound, `database %s has no backup yet: see "waypoint database status"`, t.db.Name())
	}
	if err := t.exec(ctx, status, nil, database.ActionFlush); err != nil {
		t.printf("the newest changes of %s may be missing from its backups: %v", t.db.Name(), err)
	}
	return ctx.Err()
}

// beginAt puts the machine with the newest copy of the source's backups first in the pool, so that the first member
// of the restored database is placed there.
func (t *target) beginAt(source *target, status *databasepb.Status) error {
	if err := source.checkReach(); err != nil {
		return err
	}
	// The primary comes first, then the replicas, and last the members without a role.
	rank := func(m *databasepb.MemberStatus) int {
		if !hasRole(m) {
			return math.MaxInt
		}
		return int(m.GetRole())
	}
	members := slices.Clone(status.GetMembers())
	slices.SortStableFunc(members, func(a, b *databasepb.MemberStatus) int { return cmp.Compare(rank(a), rank(b)) })
	for _, m := range members {
		machine, found := source.machineOf(m.GetMember(), source.db.GetSpec().GetPlacement())
		if found && machine.Ready {
			others := slices.DeleteFunc(t.pool.Machines, func(other containers.Machine) bool { return other.ID == machine.ID })
			t.pool.Machines = append([]containers.Machine{machine}, others...)
			return nil
		}
	}
	return errs.New(errs.Unavailable, "the backups of %s are only on the machines of its members, "+
		"and none of these is up: start one", source.db.Name())
}

// checkFormat refuses to run the data of a database with an image of another format, and says how to move the data
// to such an image. A database that has no format yet takes any image.
func (t *target) checkFormat(format string) error {
	spec := t.db.GetSpec()
	hasData := t.db.GetState() == databasepb.State_STATE_READY || spec.GetOrigin() != nil
	if !hasData || spec.GetFormat() == "" || spec.GetFormat() == format {
		return nil
	}
	upgrades := t.engine.Traits().Upgrades
	switch {
	case upgrades != nil && upgrades(spec.GetFormat(), format):
		return errs.New(errs.Conflict, `its data is for %s, and %s has %s: first run "waypoint database upgrade %s `+
			`-image=%[2]s -workspace=%[5]s"`, spec.GetFormat(), spec.GetBaseImage(), format, t.db.Name(), t.Workspace)
	case upgrades != nil && upgrades(format, spec.GetFormat()):
		return errs.New(errs.Conflict, "its data is for %s, and %s has the older %s: set the version or the image in "+
			"its block to that of %s", spec.GetFormat(), spec.GetBaseImage(), format, t.earlierImage)
	}
	how := "add a database with another name, copy the data with \"waypoint database import\""
	if t.engine.Traits().Restores(spec.GetFormat(), format) {
		how = fmt.Sprintf(`make a copy with "waypoint database restore %s -as=NAME -image=%s"`,
			t.db.Name(), spec.GetBaseImage())
	}
	return errs.New(errs.Conflict, "its data is for %s, and %s has %s: choose an image that has the same, or %s, "+
		`and put it in this one's place with "waypoint database replace"`,
		spec.GetFormat(), spec.GetBaseImage(), format, how)
}
