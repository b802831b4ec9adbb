package volumes

import (
	"context"
	"fmt"
	"strings"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/ids"
	"waypoint/runner/volumes/dockervolume"
)

// This file has what backups and restores do differently for a volume with copies.

func (j *openJob) hasCopies() bool { return j.work.GetVolume().GetHasCopies() }

// checkWriter returns an error unless this machine writes to the volume.
func (j *openJob) checkWriter(v *copiespb.Volume) error {
	if strings.EqualFold(v.GetWriter(), j.volume.Host) {
		return nil
	}
	return errs.New(errs.Conflict, `volume %s is written on %s, not on %s: `+
		`run the job there, or choose another writer with "waypoint volume move"`,
		v.GetName(), v.GetWriter(), j.volume.Host)
}

// awaitOwn waits until this machine can mount the volume. A volume that was removed is created again, empty.
func (j *openJob) awaitOwn(ctx context.Context) (*copiespb.Volume, error) {
	record := j.work.GetVolume()
	if record.Missing() {
		created, err := j.Copies.Create(ctx, record.GetName(), j.volume.Host, nil, 0)
		if err != nil {
			return nil, err
		}
		record.Id = created.ID
		record.MissingSince = nil
	}
	v, err := j.Copies.awaitWriter(ctx, record.GetId(), writerLimit)
	if err != nil {
		return nil, err
	}
	return v, j.checkWriter(v)
}

// snapshot takes a snapshot of the volume, and returns its ID once a copy has it.
func (j *openJob) snapshot(ctx context.Context, kind copiespb.Snapshot_Kind) (string, error) {
	snapshot := &copiespb.Snapshot{Kind: kind}
	v, err := j.Copies.takeSnapshot(ctx, j.work.GetVolume().GetId(), snapshot, transferLimit)
	if err != nil {
		return "", err
	}
	return snapshot.GetId(), j.checkWriter(v)
}

// snapshotDir takes a snapshot that lasts until the job ends, and returns its directory.
func (j *openJob) snapshotDir(ctx context.Context) (string, error) {
	id, err := j.snapshot(ctx, copiespb.Snapshot_KIND_BACKUP)
	return copiespb.SnapshotPath(j.work.GetVolume().GetId(), id), err
}

// reader starts a toolbox from which the volume is backed up. For a volume with copies it has the files of one instant.
func (j *openJob) reader(ctx context.Context) (*dockervolume.Toolbox, error) {
	if !j.hasCopies() {
		return j.volume.Reader(ctx, j.image())
	}
	dir, err := j.snapshotDir(ctx)
	if err != nil {
		return nil, err
	}
	return j.volume.SnapshotReader(ctx, j.image(), dir)
}

// restoreCopies is restore for a volume with copies. Serving has the IDs of the deployments that should run.
func (j *openJob) restoreCopies(ctx context.Context, serving []string) (string, error) {
	if !j.work.GetVolume().Missing() {
		if _, err := j.awaitOwn(ctx); err != nil {
			return "", err
		}
	}
	if err := j.volume.CheckReplace(ctx, serving); err != nil {
		return "", err
	}
	toolbox, restored, err := j.fetch(ctx)
	if err != nil {
		return "", err
	}
	defer toolbox.Close(ctx)
	before := ids.New()
	replacement := dockervolume.Replacement{
		From:    toolbox,
		Image:   j.image(),
		Serving: serving,
		Done:    func() error { return j.reportRestored(ctx) },
	}
	if err := j.replaceCopies(ctx, replacement, before); err != nil {
		return "", err
	}
	age := amount.Span(j.AssignedAt.Sub(restored.Time))
	return fmt.Sprintf("on %s, from the backup of %s (%s old); its earlier files are in the snapshot %s",
		j.volume.Host, TimeText(restored.Time), age, before), nil
}

// replaceCopies replaces the files of a volume with copies, and keeps the present ones in a snapshot with this ID.
func (j *openJob) replaceCopies(ctx context.Context, r dockervolume.Replacement, snapshotID string) error {
	v, err := j.awaitOwn(ctx)
	if err != nil {
		return err
	}
	j.Progress("replacing the files")
	keep := func() (string, error) {
		before := &copiespb.Snapshot{Id: snapshotID, Kind: copiespb.Snapshot_KIND_RESTORE}
		if _, err := j.Copies.takeSnapshot(ctx, v.GetId(), before, transferLimit); err != nil {
			return "", err
		}
		return j.snapshotDir(ctx) // The writer does not show a snapshot of the other kind.
	}
	confirm := func() error {
		// An app must not start on files that a takeover would replace by half-restored ones.
		_, err := j.snapshot(context.WithoutCancel(ctx), copiespb.Snapshot_KIND_BACKUP)
		return err
	}
	r.Entrypoint = j.Entrypoint
	r.Copies = &dockervolume.Copies{Volume: describe(v), Keep: keep, Confirm: confirm}
	_, err = j.volume.Replace(ctx, r)
	return err
}
