package volumes

import (
	"context"
	"strings"

	"waypoint/api/copiespb"
	"waypoint/errs"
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
		`run the job there, or choose another primary machine with "waypoint volume move"`,
		v.GetName(), v.GetWriter(), j.volume.Host)
}

// awaitOwn waits until this machine can mount the volume.
func (j *openJob) awaitOwn(ctx context.Context) (*copiespb.Volume, error) {
	v, err := j.Copies.awaitWriter(ctx, j.work.GetVolume().GetId(), writerLimit)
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
