package databases

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/internal/backup"
	"waypoint/internal/ids"
)

// Rollback is the swap that takes one database back to a checkpoint of its own workspace. Its owner is an atomic update,
// and any runner can repeat it.
//
// If that update has taken the checkpoint, the update has failed, and its writes were confirmed to nobody. The present
// database is then discarded, and leaves its backups to its successor. Otherwise it is kept: see StartReplaced.
type Rollback struct {
	Job        *Job
	Checkpoint *checkpointpb.Checkpoint
	Saved      *checkpointpb.Database // without an LSN, the database goes to the checkpoint's time
	UpdateID   string                 // the ID of the job that begins the update
	// Bucket is set for a saved checkpoint. It is used if the database that has made the backups no longer exists.
	Bucket *BackupRestore
}

func (r Rollback) undoesUpdate() bool { return r.Checkpoint.GetJobId() == r.UpdateID }

// owner begins the restore IDs of all that the update makes for this database, whichever checkpoint it goes to.
func (r Rollback) owner() string { return r.UpdateID + "/" + r.Saved.GetName() }

func (r Rollback) restoreID() string { return r.owner() + "/" + r.Checkpoint.GetId() }

// isInstalled reports whether the restored database has taken its place. Until its rename is complete, it may be on one
// machine only. So an interrupted one is made anew.
func (r Rollback) isInstalled(present *databasepb.Database) bool {
	return present.IsRestoredBy(r.restoreID()) && !present.GetRename().GetPending()
}

// FetchesAhead reports whether Fetch does anything. The apps of a failed update do not serve, so there the work is left to
// Install, which may find that nothing was written.
func (r Rollback) FetchesAhead() bool { return !r.undoesUpdate() && !r.Saved.GetRecord().IsFormer() }

// Fetch restores the database beside the present one.
func (r Rollback) Fetch(ctx context.Context) (string, error) {
	if !r.FetchesAhead() {
		return "nothing is needed yet", nil
	}
	isOfLostJob := func(db *databasepb.Database) bool {
		isForIt := strings.Contains(db.GetSpec().GetOrigin().GetRestoreId(), "/"+r.Saved.GetName()+"/")
		return isForIt && db.IsFormer() && db.GetRename() == nil
	}
	if err := r.Job.destroyAll(ctx, isOfLostJob); err != nil {
		return "", err
	}
	t, err := r.provideSpare(ctx)
	if err != nil {
		return "", err
	}

	// Install can start the replicas too, but then visitors wait while these copy the data.
	if _, err := t.convergeMembers(ctx); err != nil && ctx.Err() == nil {
		t.printf("Warning: the replicas start only when the database is replaced: %v", err)
	}
	return "ready to take the database's place", ctx.Err()
}

// Install puts the restored database in the place of the present one, unless that has the data of the checkpoint.
func (r Rollback) Install(ctx context.Context) (string, error) {
	if r.Saved.GetRecord().IsFormer() {
		return "no app uses it, so it stays as it is", nil
	}
	present, err := r.Job.open(ctx, r.Saved.GetName())
	switch {
	case err != nil:
	case r.isInstalled(present.db):
	case r.isUnchanged(ctx, present):
		return "nothing was written since the backup", nil
	default:
		present, err = r.replace(ctx, present)
	}
	if err != nil || r.undoesUpdate() {
		return "back at the earlier state", err
	}
	former, err := r.Job.findByID(ctx, present.db.GetRename().GetPartnerId())
	if former == nil {
		return "back at the earlier state", err
	}
	return "back at the earlier state; its later data " + keptIn(former), nil
}

// Discard destroys the other databases that the update has made, and the one that a failed update has written to. In
// the middle of a replacement, those that take part in it stay for the next job.
func (r Rollback) Discard(ctx context.Context) error {
	status, err := r.Job.Find(ctx, r.Saved.GetName())
	if err != nil {
		return err
	}
	present := status.GetDatabase()
	err = r.Job.destroyAll(ctx, func(db *databasepb.Database) bool {
		isReplacing := db.GetRename() != nil && present.GetRename().GetPending()
		return db.IsMadeBy(r.owner()) && db.GetId() != present.GetId() && !isReplacing
	})
	if err != nil || !r.undoesUpdate() || !r.isInstalled(present) {
		return err
	}
	// This one goes last, because the others may still have mounted its backups.
	return r.Job.destroyAll(ctx, func(db *databasepb.Database) bool { return db.GetId() == r.Saved.GetRecord().GetId() })
}

// StartReplaced starts the database that a Rollback has replaced and kept, if any. Visitors need not wait for that.
func StartReplaced(ctx context.Context, j *Job, name string) error {
	list, err := j.list(ctx)
	former := withID(list, withName(list, name).GetDatabase().GetRename().GetPartnerId()).GetDatabase()
	if former.GetRename().GetPending() {
		j.startFormer(ctx, former.Name())
	}
	return err
}

// isUnchanged reports whether the primary can prove that it has the data of the checkpoint.
func (r Rollback) isUnchanged(ctx context.Context, present *target) bool {
	if r.Saved.GetLsn() == "" || present.db.GetId() != r.Saved.GetRecord().GetId() || present.db.GetRename().GetPending() {
		return false
	}
	timeline := strconv.FormatUint(r.Saved.GetTimeline(), 10)
	_, err := r.Job.ask(ctx, present.status, nil, database.ActionUnchanged, r.Saved.GetLsn(), timeline)
	return err == nil
}

// replace puts a restored database in the place of the present one, and returns it. Visitors wait, so its proxies start
// only once, under the final name.
func (r Rollback) replace(ctx context.Context, present *target) (*target, error) {
	t, err := r.provideSpare(ctx)
	if err != nil {
		return nil, err
	}
	if err := present.recordReplacement(ctx, &jobpb.DatabaseWork{With: t.db.Name(), Force: true}); err != nil {
		return nil, err
	}
	if t, err = r.Job.open(ctx, r.Saved.GetName()); err != nil {
		return nil, err
	}
	status, err := t.startRenamed(ctx)
	if err == nil && t.db.GetSpec().GetOrigin().GetVolume() != "" {
		_ = t.mirror(ctx, status) // After a failure, the replicas copy the inherited backups by themselves.
	}
	return t, err
}

// provideSpare returns a database with the data of the checkpoint. It makes one unless Fetch has done so.
func (r Rollback) provideSpare(ctx context.Context) (*target, error) {
	list, err := r.Job.list(ctx)
	if err != nil {
		return nil, err
	}
	for _, status := range list {
		if db := status.GetDatabase(); !r.undoesUpdate() && db.IsRestoredBy(r.restoreID()) && db.GetRename() == nil {
			return r.Job.open(ctx, db.Name())
		}
	}
	from, err := r.origin(ctx, list)
	if errs.Is(err, errs.NotFound) && r.Bucket != nil {
		from, err = r.originInBucket(ctx)
	}
	if err != nil {
		return nil, err
	}
	from.isSuccessor = true
	from.spec.Replaced = true // No app uses it until the replacement, so updates leave it out.
	from.spec.Origin.RestoreId = r.restoreID()
	t, err := r.Job.createFrom(ctx, spareName(r.Saved.GetName(), ids.New()), from)
	if err != nil {
		return nil, fmt.Errorf("restore it: %w", err)
	}
	return t, nil
}

// originInBucket describes a database that comes from the checkpoint's repository, and runs beside the present one.
func (r Rollback) originInBucket(ctx context.Context) (_ origin, err error) {
	from := r.Bucket.asOrigin()
	from.source, err = r.Job.open(ctx, r.Saved.GetName())
	if err != nil {
		return origin{}, err
	}
	return from, r.Bucket.prepareToReplace(ctx, from.source)
}

// origin describes a database that comes from the backups of one in a list.
func (r Rollback) origin(ctx context.Context, list []*databasepb.Status) (origin, error) {
	source, err := r.openSource(ctx, list)
	if err != nil {
		return origin{}, err
	}
	from := source.asOrigin()
	from.archive = source.db.ArchiveOf(r.Saved.GetRecord())
	if r.Saved.GetLsn() == "" {
		from.archive = source.archiveAt(r.Checkpoint.GetTakenAt())
	}
	from.spec.Origin = &databasepb.Origin{
		Name:     r.Saved.GetName(),
		At:       r.Checkpoint.GetTakenAt(),
		Lsn:      r.Saved.GetLsn(),
		Timeline: r.Saved.GetTimeline(),
	}
	if r.undoesUpdate() {
		from.isArchived = true // Secure has completed the archive.
		from.spec.Origin.Predecessors = inheritedArchives(source.db, r.Checkpoint, time.Now())
	}
	// If no member runs, it is not known which has all backups. A repetition must not always try the same one.
	members := source.status.GetMembers()
	rand.Shuffle(len(members), func(a, b int) { members[a], members[b] = members[b], members[a] })
	return from, nil
}

// openSource returns the database of a list that has the backups of the checkpoint.
func (r Rollback) openSource(ctx context.Context, list []*databasepb.Status) (*target, error) {
	for _, status := range list {
		db := status.GetDatabase()
		isComplete := db.GetState() == databasepb.State_STATE_READY && !db.IsMadeBy(r.owner())
		if isComplete && db.ArchiveOf(r.Saved.GetRecord()) != nil {
			source, err := r.Job.open(ctx, db.Name())
			// Only a primary is known to have all backups that are on the machines.
			if err == nil && !r.undoesUpdate() && db.GetSpec().Location() == "" && len(status.GetMembers()) > 1 {
				source, err = openStarted(ctx, r.Job, db.Name())
			}
			if err != nil {
				return nil, err
			}
			return source, source.checkReach()
		}
	}
	return nil, errs.New(errs.NotFound, "the database that had its backups of that time has been destroyed")
}

// inheritedArchives returns the repositories that the successor of a database keeps. Its history ends at a checkpoint.
func inheritedArchives(db *databasepb.Database, c *checkpointpb.Checkpoint, now time.Time) []*databasepb.Archive {
	list := slices.DeleteFunc(db.Archives(), func(a *databasepb.Archive) bool {
		until := a.GetUntil().AsTime()
		return a.GetUntil() != nil && !db.Keeps(until, now) && now.Sub(until) > backup.KeepRequested
	})
	list[len(list)-1].Until = c.GetTakenAt()
	return list[max(0, len(list)-databasepb.MaxPredecessors):]
}
