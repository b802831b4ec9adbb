package databases

import (
	"cmp"
	"context"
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
	"waypoint/database/engines"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/projectfile"
)

// This file makes a database from another one or from backups, for restores, rollbacks, forks and upgrades.

// cleanupTimeout is how long removing a database that has not got its data may take, also in a job that was canceled.
const cleanupTimeout = 2 * time.Minute

// origin is what a new database is made from.
type origin struct {
	spec    *databasepb.Spec    // the result of copySettings; its Origin names the data
	secrets *databasepb.Secrets // those that the new database keeps; all others are new
	source  *target             // nil if only backups are left

	archive *databasepb.Archive // the source's repository with the data, if any
	// isArchived is true if the archive has the wanted changes. Otherwise the source first archives its newest ones.
	isArchived  bool
	isSuccessor bool // the new database is to take the source's place

	image func(context.Context, *target) error // sets the image; nil stands for that of the source
	fill  func(context.Context, *target) error // gives the recorded database its data; nil stands for bootstrap
}

// asOrigin returns the origin of a database with the settings of this one, and with its key for the bucket.
func (t *target) asOrigin() origin {
	return origin{spec: copySettings(t.db.GetSpec()), secrets: &databasepb.Secrets{Store: t.secrets.GetStore()}, source: t}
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

// spareName returns a name for a database that is to replace the named one. It ends like an ID.
func spareName(name, id string) string {
	suffix := "-r" + strings.ToLower(id[max(0, len(id)-4):])
	return name[:min(len(name), projectfile.MaxDatabaseName-len(suffix))] + suffix
}

// createFrom makes a database with a repository of its own, and returns when its first member has the data. After a
// failure nothing of it is left.
func (j *Job) createFrom(ctx context.Context, name string, from origin) (*target, error) {
	engine, err := engines.Find(from.spec.GetEngine())
	if err != nil {
		return nil, err
	}
	t, err := j.create(ctx, name, engine)
	if err != nil {
		return nil, err
	}
	t.db.Spec = from.spec
	proto.Merge(t.secrets, from.secrets)
	if from.spec.Location() != "" {
		from.spec.Store.Path = path.Join(path.Dir(from.spec.GetStore().GetPath()), name+"-"+t.db.GetId())
	}
	if err := from.locate(ctx, t); err != nil {
		return nil, err
	}
	if err := from.build(ctx, t); err != nil {
		t.discard(ctx)
		return nil, err
	}
	return t, nil
}

// locate decides where a new database reads its data, and where its members run.
func (o origin) locate(ctx context.Context, t *target) (err error) {
	if o.archive != nil {
		if o.archive.GetUntil() == nil && !o.isArchived {
			if err := o.source.completeArchive(ctx); err != nil {
				return err
			}
		}
		if err := t.readFrom(o.archive, o.source); err != nil {
			return err
		}
	}
	wanted := 0 // as many members as this cluster has machines for
	switch {
	case o.isSuccessor:
		return t.placeBeside(o.source)
	case o.spec.GetWantedMembers() == 1:
		wanted = 1
	case o.source != nil:
		wanted = o.source.membersToKeep()
	}
	o.spec.Placement, err = t.place(nil, wanted)
	return err
}

// build gives a new database its image, its record and its data.
func (o origin) build(ctx context.Context, t *target) (err error) {
	if o.image != nil {
		err = o.image(ctx, t)
	} else {
		err = t.inheritImage(ctx, o.source, nil)
	}
	if err != nil {
		return err
	}
	if err := t.record(ctx, true); err != nil {
		return err
	}
	if o.fill != nil {
		return o.fill(ctx, t)
	}
	return t.bootstrap(ctx)
}

// discard removes a new database, also in a job that was canceled.
func (t *target) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if recorded, err := t.findByID(ctx, t.db.GetId()); err == nil && recorded == nil {
		_ = t.containers().Remove(ctx) // Only an image would be left.
		return
	}
	if err := t.destroy(ctx); err != nil {
		t.printf(`remove what is left with "waypoint database destroy %s -workspace=%s": %v`,
			t.db.Name(), t.Workspace, err)
	}
}

// inheritImage gives a restored database the image of its source. If that image is gone, or the user has named
// another one, it makes a new image. The tag of the base image may have moved since, so any program that reads the
// backups will do.
func (t *target) inheritImage(ctx context.Context, source *target, work *jobpb.DatabaseWork) (err error) {
	spec := t.db.GetSpec()
	from := source.db.GetSpec()
	isInRegistry := from.GetPlacement().GetSwarm() != "" && t.pool.Swarm != "" // The runners' registries outlast a swarm.
	if work.GetImage() == "" && (source.isHere() || isInRegistry) {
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

// archiveAt returns the repository from which a time is restored. A nil time stands for the newest data.
func (t *target) archiveAt(at *timestamppb.Timestamp) *databasepb.Archive {
	for _, a := range t.db.GetSpec().GetOrigin().GetPredecessors() {
		if at != nil && !at.AsTime().After(a.GetUntil().AsTime()) {
			return a
		}
	}
	all := t.db.Archives()
	if len(t.db.GetBackups().GetEarlier()) > 0 {
		reaches := func(a *databasepb.Archive) bool { return at != nil && !at.AsTime().After(a.GetUntil().AsTime()) }
		if index := slices.IndexFunc(all, reaches); index >= 0 {
			return all[index]
		}
	} else if t.usesEarlierBackups(at) {
		return all[len(all)-2]
	}
	return all[len(all)-1]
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
func (t *target) completeArchive(ctx context.Context) error {
	if t.db.GetBackups().GetStatus().GetBackedUpAt() == nil {
		return errs.New(errs.NotFound, `database %s has no backup yet: see "waypoint database status"`, t.db.Name())
	}
	if t.db.IsStopped() { // The restore that has replaced it has completed its archive.
		return nil
	}
	if err := t.exec(ctx, t.status, nil, database.ActionFlush); err != nil {
		t.printf("the newest changes of %s may be missing from its backups: %v", t.db.Name(), err)
	}
	return ctx.Err()
}

// readFrom points the origin at a repository of its source. If that, or one to inherit, is on the source's machines, the
// first member is placed there.
func (t *target) readFrom(archive *databasepb.Archive, source *target) error {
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
	return t.beginAt(source)
}

// beginAt puts the machine with the newest copy of the source's backups first in the pool, so that the first member
// of the restored database is placed there.
func (t *target) beginAt(source *target) error {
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
	members := slices.Clone(source.status.GetMembers())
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
