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

// Save backs up the files that a job's volume has in a checkpoint. For a plain volume, these are its present files.
// Provide gets the image with restic for this machine, and returns its name there.
func Save(ctx context.Context, j *Job, provide func(ctx context.Context, image string) (string, error)) (string, error) {
	return j.run(ctx, func(open *openJob, ctx context.Context) (string, error) {
		if open.backups == nil {
			return "", errs.New(errs.Conflict, "the volume was left out of the backups meanwhile: try again")
		}
		if saved := open.work.GetSaving().GetUnchanged(); saved != nil {
			message := fmt.Sprintf("%s in %s, unchanged since the last backup", amount.Bytes(saved.GetBytes()), open.backups.Location())
			return message, open.report(ctx, &volumepb.ReportRequest{Saved: saved})
		}
		image, err := provide(ctx, open.image())
		if err != nil {
			return "", err
		}
		open.backups.Schedule.Image = image
		return saver{open}.save(ctx)
	})
}

// saver implements Save.
type saver struct{ job *openJob }

func (s saver) save(ctx context.Context) (string, error) {
	toolbox, err := s.checkpointReader(ctx)
	if err != nil {
		return "", err
	}
	defer toolbox.Close(ctx)
	place := s.job.backups.Location()
	var summary restic.Summary
	save := func(ctx context.Context, repo *restic.Repository) (err error) {
		summary, err = s.saveTo(ctx, repo)
		return err
	}
	if err := s.job.withRepository(ctx, place, toolbox, dockervolume.CacheDir, save); err != nil {
		return "", err
	}
	saved := &volumepb.Saved{
		Name:     s.job.Spec.GetVolume(),
		Location: s.job.backups.Repository().Location(),
		BackupId: summary.ID,
		Bytes:    summary.Bytes,
	}
	message := fmt.Sprintf("%s to %s, of which %s are new", amount.Bytes(summary.Bytes), place, amount.Bytes(summary.Added))
	return message, s.job.report(ctx, &volumepb.ReportRequest{Saved: saved})
}

// checkpointReader starts a toolbox with the files that are to be saved.
func (s saver) checkpointReader(ctx context.Context) (*dockervolume.Toolbox, error) {
	switch {
	case s.job.hasCopies():
		return s.job.volume.SnapshotReader(ctx, s.job.image(), s.job.work.GetSaving().GetSnapshotDir())
	case !s.job.isHere():
		return nil, s.job.explainAbsence(ctx)
	}
	return s.job.volume.Reader(ctx, s.job.image())
}

// saveTo makes restic's snapshot, and deletes those of the checkpoints that were thinned out.
func (s saver) saveTo(ctx context.Context, repo *restic.Repository) (restic.Summary, error) {
	saving := s.job.work.GetSaving()
	takenAt := saving.GetTakenAt().AsTime()
	progress := s.job.startProgress("to " + s.job.backups.Location())
	repo.UsedBytes = saving.GetUsedBytes()
	earlier, err := repo.Open(ctx, true)
	if err != nil {
		return restic.Summary{}, err
	}
	summary, err := repo.SaveCheckpoint(ctx, dockervolume.DataDir, takenAt, saving.GetFolder(), progress)
	if err != nil {
		return restic.Summary{}, err
	}
	if err := repo.Forget(ctx, restic.Unneeded(earlier, saving.GetFolder(), saving.GetNeeded(), takenAt)); err != nil {
		s.job.printf("cannot delete expired backups: %v\n", err)
	}
	return summary, nil
}
