package databases

import (
	"context"
	"errors"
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
	"waypoint/internal/ids"
)

// wayBack takes one database back to a checkpoint of its own workspace.
type wayBack struct {
	job        *Job
	checkpoint *checkpointpb.Checkpoint
	saved      *checkpointpb.Database
	updateID   string
}

// Return takes a database back to a checkpoint by restore and replace, and returns a message for users. No app may run.
// Any runner can repeat it with the same updateID, which is the ID of the job that has begun the running update.
//
// If that job has taken the checkpoint, the update has failed, and its writes were confirmed to nobody. The present
// database is then destroyed, and leaves its backups to its successor. Otherwise it is kept: see StartReplaced.
func (j *Job) Return(
	ctx context.Context, c *checkpointpb.Checkpoint, saved *checkpointpb.Database, updateID string,
) (string, error) {
	if saved.GetRecord().IsFormer() {
		return "no app uses it, so it stays as it is", nil
	}
	w := wayBack{job: j, checkpoint: c, saved: saved, updateID: updateID}
	present, err := j.open(ctx, saved.GetName())
	if err != nil {
		return "", err
	}
	// Until a rename is complete, a restored database may be on one machine only. So an interrupted one is made anew.
	isDone := present.db.IsRestoredBy(w.restoreID()) && !present.db.GetRename().GetPending()
	if !isDone && w.isUnchanged(ctx, present) {
		return "nothing was written since the checkpoint", w.removeLeftovers(ctx)
	}
	if !isDone {
		if present, err = w.replace(ctx, present); err != nil {
			return "", err
		}
	}
	if err := w.removeLeftovers(ctx); err != nil || w.undoesUpdate() {
		return "back at the checkpoint", err
	}
	former, err := j.findByID(ctx, present.db.GetRename().GetPartnerId())
	if former == nil {
		return "back at the checkpoint", err
	}
	return fmt.Sprintf(`back at the checkpoint; its later data is in the database %s, `+
		`until "waypoint database destroy %[1]s"`, former.Name()), nil
}

// StartReplaced starts the database that Return has replaced and kept, if any. Visitors need not wait for that.
func StartReplaced(ctx context.Context, j *Job, name string) error {
	list, err := j.list(ctx)
	former := withID(list, withName(list, name).GetDatabase().GetRename().GetPartnerId()).GetDatabase()
	if former.GetRename().GetPending() {
		j.startFormer(ctx, former.Name())
	}
	return err
}

func (w wayBack) undoesUpdate() bool { return w.checkpoint.GetJobId() == w.updateID }

// owner begins the restore IDs of all that the update makes for this database, whichever checkpoint it goes to.
func (w wayBack) owner() string { return w.updateID + "/" + w.saved.GetName() }

func (w wayBack) restoreID() string { return w.owner() + "/" + w.checkpoint.GetId() }

// isUnchanged reports whether the primary can prove that it has the data of the checkpoint.
func (w wayBack) isUnchanged(ctx context.Context, present *target) bool {
	if present.db.GetId() != w.saved.GetRecord().GetId() || present.db.GetRename().GetPending() {
		return false
	}
	status, err := w.job.Find(ctx, present.db.Name())
	if err == nil {
		timeline := strconv.FormatUint(w.saved.GetTimeline(), 10)
		_, err = w.job.ask(ctx, status, nil, database.ActionUnchanged, w.saved.GetLsn(), timeline)
	}
	return err == nil
}

// replace puts a restored database in the place of the present one, and returns it. Visitors wait, so its replicas and
// proxies start only once, under the final name.
func (w wayBack) replace(ctx context.Context, present *target) (*target, error) {
	t, err := w.restore(ctx)
	if err != nil {
		return nil, err
	}
	if err := present.checkReplacement(ctx, t, true); err != nil {
		t.discard(ctx)
		return nil, fmt.Errorf("restore it: %w", err)
	}
	if err := present.recordReplacement(ctx, &jobpb.DatabaseWork{With: t.db.Name(), Force: true}); err != nil {
		return nil, err
	}
	if t, err = w.job.open(ctx, w.saved.GetName()); err != nil {
		return nil, err
	}
	status, err := t.startRenamed(ctx)
	if err == nil && t.db.GetSpec().GetOrigin().GetVolume() != "" {
		_ = t.mirror(ctx, status) // After a failure, the replicas copy the inherited backups by themselves.
	}
	return t, err
}

// restore returns a database with the data of the checkpoint. It makes one unless Prefetch has done so.
func (w wayBack) restore(ctx context.Context) (*target, error) {
	list, err := w.job.list(ctx)
	if err != nil {
		return nil, err
	}
	for _, status := range list {
		if db := status.GetDatabase(); !w.undoesUpdate() && db.IsRestoredBy(w.restoreID()) && db.GetRename() == nil {
			return w.job.open(ctx, db.Name())
		}
	}
	t, err := w.plan(ctx)
	if err != nil {
		return nil, err
	}
	t.db.Spec.Replaced = true // No app uses it until the replacement, so updates leave it out.
	if err := t.record(ctx, true); err != nil {
		return nil, err
	}
	if err := t.bootstrap(ctx); err != nil {
		t.discard(ctx)
		return nil, fmt.Errorf("restore it: %w", err)
	}
	return t, nil
}

// Prefetch does the slow part of Return while the apps still run: it restores the database beside the present one.
func Prefetch(
	ctx context.Context, j *Job, c *checkpointpb.Checkpoint, saved *checkpointpb.Database, updateID string,
) error {
	if err := DropPrefetched(ctx, j, saved.GetName()); err != nil { // A lost job may have left one.
		return err
	}
	_, err := wayBack{job: j, checkpoint: c, saved: saved, updateID: updateID}.restore(ctx)
	return err
}

// DropPrefetched destroys what Prefetch has made for a database, unless that has taken the database's place.
func DropPrefetched(ctx context.Context, j *Job, name string) error {
	list, err := j.list(ctx)
	for _, status := range list {
		db := status.GetDatabase()
		isForIt := strings.Contains(db.GetSpec().GetOrigin().GetRestoreId(), "/"+name+"/")
		if isForIt && db.IsFormer() && db.GetRename() == nil {
			_, failure := j.Destroy(ctx, db.Name(), true)
			err = errors.Join(err, failure)
		}
	}
	return err
}

// plan returns the database to restore. It is not recorded yet.
func (w wayBack) plan(ctx context.Context) (*target, error) {
	source, status, err := w.openSource(ctx)
	if err != nil {
		return nil, err
	}
	t, err := source.newSibling(ctx, spareName(w.saved.GetName(), ids.New()))
	if err != nil {
		return nil, err
	}
	origin := &databasepb.Origin{
		Name:      w.saved.GetName(),
		At:        w.checkpoint.GetTakenAt(),
		Lsn:       w.saved.GetLsn(),
		Timeline:  w.saved.GetTimeline(),
		RestoreId: w.restoreID(),
	}
	t.db.Spec.Origin = origin
	archive := source.db.ArchiveOf(w.saved.GetRecord())
	if w.undoesUpdate() { // Secure has completed the archive.
		origin.Predecessors = inheritedArchives(source.db, w.checkpoint, time.Now())
	} else if archive.GetUntil() == nil {
		if err := source.completeArchive(ctx, status); err != nil {
			return nil, err
		}
	}
	// If no member runs, it is not known which has all backups. A repetition must not always try the same one.
	members := status.GetMembers()
	rand.Shuffle(len(members), func(a, b int) { members[a], members[b] = members[b], members[a] })
	if err := t.readFrom(archive, source, status); err != nil {
		return nil, err
	}
	if err := t.placeBeside(source); err != nil {
		return nil, err
	}
	return t, t.inheritImage(ctx, source, nil)
}

// openSource returns the database that has the backups of the checkpoint.
func (w wayBack) openSource(ctx context.Context) (*target, *databasepb.Status, error) {
	list, err := w.job.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, status := range list {
		db := status.GetDatabase()
		isComplete := db.GetState() == databasepb.State_STATE_READY && !db.IsMadeBy(w.owner())
		if isComplete && db.ArchiveOf(w.saved.GetRecord()) != nil {
			source, err := w.job.open(ctx, db.Name())
			if err != nil {
				return nil, nil, err
			}
			return source, status, source.checkReach()
		}
	}
	return nil, nil, errs.New(errs.NotFound, "the database that had its backups of that time has been destroyed")
}

// inheritedArchives returns the repositories that the successor of a database keeps. Its history ends at a checkpoint.
func inheritedArchives(db *databasepb.Database, c *checkpointpb.Checkpoint, now time.Time) []*databasepb.Archive {
	list := slices.DeleteFunc(db.Archives(), func(a *databasepb.Archive) bool {
		return a.GetUntil() != nil && !db.Keeps(a.GetUntil().AsTime(), now)
	})
	list[len(list)-1].Until = c.GetTakenAt()
	return list[max(0, len(list)-databasepb.MaxPredecessors):]
}

// removeLeftovers destroys what interrupted attempts have made, and the database that a failed update has written to.
func (w wayBack) removeLeftovers(ctx context.Context) error {
	list, err := w.job.list(ctx)
	for _, status := range list {
		db := status.GetDatabase()
		isUndone := w.undoesUpdate() && db.GetId() == w.saved.GetRecord().GetId()
		if db.Name() != w.saved.GetName() && (isUndone || db.IsMadeBy(w.owner())) {
			w.job.printf("remove %s", db.Name())
			_, failure := w.job.Destroy(ctx, db.Name(), true)
			err = errors.Join(err, failure)
		}
	}
	return err
}
