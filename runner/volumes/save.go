package volumes

import (
	"context"
	"fmt"

	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// Save backs up the files that the volume has in a checkpoint. For a plain volume, these are its present files.
// Provide gets the image with restic for this machine, and returns its name there.
func (j *Job) Save(ctx context.Context, provide func(ctx context.Context, image string) (string, error)) (string, error) {
	return j.run(ctx, func(open *openJob, ctx context.Context) (string, error) {
		if open.backups == nil {
			return "", errs.New(errs.Conflict, "the volume was left out of the backups meanwhile: try again")
		}
		image, err := provide(ctx, open.image())
		if err != nil {
			return "", err
		}
		open.backups.Schedule.Image = image
		return open.save(ctx)
	})
}

func (j *openJob) save(ctx context.Context) (string, error) {
	toolbox, err := j.checkpointReader(ctx)
	if err != nil {
		return "", err
	}
	defer toolbox.Close(ctx)
	place := j.backups.Location()
	var summary restic.Summary
	save := func(ctx context.Context, repo *restic.Repository) (err error) {
		summary, err = j.saveTo(ctx, repo)
		return err
	}
	if err := j.withRepository(ctx, place, toolbox, dockervolume.CacheDir, save); err != nil {
		return "", err
	}
	saved := &volumepb.Saved{
		Name:     j.Spec.GetVolume(),
		Location: j.backups.Repository().Location(),
		BackupId: summary.ID,
		Bytes:    summary.Bytes,
	}
	message := fmt.Sprintf("%s to %s, of which %s are new", amount.Bytes(summary.Bytes), place, amount.Bytes(summary.Added))
	return message, j.report(ctx, &volumepb.ReportRequest{Saved: saved})
}

// checkpointReader starts a toolbox with the files that are to be saved.
func (j *openJob) checkpointReader(ctx context.Context) (*dockervolume.Toolbox, error) {
	switch {
	case j.hasCopies():
		return j.volume.SnapshotReader(ctx, j.image(), j.work.GetSaving().GetSnapshotDir())
	case !j.isHere():
		return nil, j.explainAbsence(ctx)
	}
	return j.volume.Reader(ctx, j.image())
}

// saveTo makes restic's snapshot, and deletes those of the checkpoints that were thinned out.
func (j *openJob) saveTo(ctx context.Context, repo *restic.Repository) (restic.Summary, error) {
	saving := j.work.GetSaving()
	takenAt := saving.GetTakenAt().AsTime()
	progress := j.startProgress("to " + j.backups.Location())
	earlier, err := repo.Open(ctx, true)
	if err != nil {
		return restic.Summary{}, err
	}
	summary, err := repo.SaveCheckpoint(ctx, dockervolume.DataDir, takenAt, saving.GetFolder(), progress)
	if err != nil {
		return restic.Summary{}, err
	}
	if err := repo.Forget(ctx, restic.Unneeded(earlier, saving.GetFolder(), saving.GetNeeded(), takenAt)); err != nil {
		j.printf("cannot delete expired backups: %v\n", err)
	}
	return summary, nil
}
