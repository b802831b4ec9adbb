package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// This file lets the jobs about one volume with copies build its past in the store.

// pastInStore finds the backup that a job asks for. It returns the copies as findCopies does. The cluster knows all about the
// backups in its own bucket, so only others need restic for that.
func pastInStore(ctx context.Context, j *openJob) ([]backupCopy, error) {
	if j.work.GetBackupId() != "" {
		backup := restic.Snapshot{ID: j.work.GetBackupId(), Time: timeOfData(j).AsTime()}
		return []backupCopy{{Snapshot: backup, place: j.backups.Location()}}, nil
	}
	toolbox, err := j.volume.Scratch(ctx, j.image())
	if err != nil {
		return nil, err
	}
	defer toolbox.Close(ctx)
	return j.findCopies(ctx, toolbox)
}

// stages reports whether the job can build the past of its volume in the store.
func stages(j *openJob) bool { return j.hasCopies() && j.work.GetMakesClones() }

// timeOfData returns the time of the job's point or checkpoint, or nil. Restic's time is older if the files had not changed.
func timeOfData(j *openJob) *timestamppb.Timestamp {
	return cmp.Or(j.point.GetTakenAt(), j.work.GetTakenAt())
}

// stagePast builds the files of a backup, or of the job's point, in a clone of the job's volume or in a new volume.
func stagePast(ctx context.Context, j *openJob, copies []backupCopy, isNew bool) (s *staging, err error) {
	wanted := earlierState{
		seed:  &copiespb.Seed{SnapshotId: j.work.GetSnapshotId()},
		image: func(context.Context) (string, error) { return j.image(), nil },
		point: j.point,
	}
	wanted.read = func(ctx context.Context, toolbox *dockervolume.Toolbox, fn snapshotFunc) (failures error) {
		for _, c := range copies { // The copy of one keeper may be damaged.
			err := j.readCopy(ctx, toolbox, c, func(ctx context.Context, repo *restic.Repository) error { return fn(ctx, repo, c.Snapshot) })
			if err == nil {
				return nil
			}
			failures = errors.Join(failures, err)
		}
		return failures
	}
	if isNew {
		s, err = stageVolume(ctx, j.Job, j.volume, wanted.seed)
	} else {
		s, err = stageClone(ctx, j.Job, j.volume, j.work.GetVolume().GetId(), wanted.seed)
	}
	if err != nil {
		return nil, err
	}
	return s, s.build(ctx, wanted)
}

// serveFromStore serves the files of a backup or a point from a snapshot or a clone. It reports false if restic should fetch
// the user's files instead, which is cheaper than to compare all.
func (f *filesJob) serveFromStore(ctx context.Context, s Source) (bool, error) {
	j, v := f.job, s.GetCopies()
	hasSnapshot := v.OriginFor(&copiespb.Seed{SnapshotId: j.work.GetSnapshotId()}).GetRound() != nil
	replays := j.point.Changes(s.Name())
	if !stages(j) || !canBeMounted(v) || j.checkWriter(v) != nil || !(hasSnapshot || replays) {
		return false, nil
	}
	copies, err := pastInStore(ctx, j)
	if s.prefersSnapshot(copies, err) {
		return true, f.serveCopies(ctx, s.Snapshot)
	}
	if err != nil {
		return true, err
	}
	j.printf("From %s.\n", describeBackup(copies[0].Snapshot, j.point))
	staged, err := stagePast(ctx, j, copies, false) // Unlike a cached snapshot, a clone is not evicted while it is read.
	if err != nil {
		return true, err
	}
	f.files.SnapshotDir = staged.files().Dir
	return true, j.volume.Serve(ctx, f.files, f.user)
}

// forkInStore is like forkBackup.
func forkInStore(ctx context.Context, j *openJob, s Source) (string, error) {
	copies, err := pastInStore(ctx, j)
	if s.prefersSnapshot(copies, err) {
		return Fork{j.Job}.BySnapshot(ctx, s)
	}
	if err != nil {
		return "", err
	}
	staged, err := stagePast(ctx, j, copies, true)
	if err != nil {
		return "", err
	}
	if err := staged.seal(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("on %s, from %s", j.volume.Host, describeBackup(copies[0].Snapshot, j.point)), j.Copies.EndFill(ctx, s.Name())
}

// fetchInStore is Fetch for a volume with copies. One that has lost them all is made anew.
func (r *Restore) fetchInStore(ctx context.Context, j *openJob) error {
	copies, err := pastInStore(ctx, j)
	if err != nil {
		return err
	}
	r.backup = copies[0].Snapshot
	r.staged, err = stagePast(ctx, j, copies, j.work.GetVolume().Missing())
	if err != nil {
		return err
	}
	return r.staged.seal(ctx)
}

// installClone lets a handover install the fetched files, and waits for the apps. It returns the ID of the snapshot with the
// earlier files.
func (r *Restore) installClone(ctx context.Context) (earlierID string, _ error) {
	c, before := r.Job.Copies, r.staged.volume
	if _, err := (Rollback{Copies: c, Volume: before, SnapshotID: r.staged.id}).Install(ctx); err != nil {
		return "", err
	}
	v, err := c.await(ctx, before.GetId(), writerLimit, func(v *copiespb.Volume) (string, error) {
		if v.GetPhase() != copiespb.Volume_PHASE_ACTIVE {
			return "its apps to start on the restored files", nil
		}
		return "", nil
	})
	for _, s := range v.GetSnapshots() {
		if s.GetKind() == copiespb.Snapshot_KIND_RESTORE && before.Snapshot(s.GetId()) == nil {
			return s.GetId(), nil
		}
	}
	return "", err
}
