package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/journalpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/ids"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// test implements Job.Test. It tests each connected keeper that has the newest backup. If none of these keepers is
// connected, it tries them anyway, so that the error names them.
func (j *openJob) test(ctx context.Context) (string, error) {
	keepers := j.backups.NewestKeepers()
	connected := slices.DeleteFunc(slices.Clone(keepers), func(host string) bool {
		return !slices.Contains(j.work.GetMachines(), host)
	})
	if len(connected) > 0 {
		keepers = connected
	}
	places := j.places(keepers)
	if len(places) == 0 {
		return "", errNoBackup(j.Spec.GetVolume())
	}
	var size uint64
	for _, place := range places {
		var err error
		size, err = j.testPlace(ctx, place)
		if err != nil {
			return "", err
		}
	}
	message := fmt.Sprintf("restored and verified %s from %s", amount.Bytes(size), strings.Join(places, " and "))
	return message, j.report(ctx, &volumepb.ReportRequest{})
}

// testPlace restores the newest backup of one place and checks its repository. It returns the size of the files.
func (j *openJob) testPlace(ctx context.Context, place string) (size uint64, err error) {
	toolbox, err := j.volume.Scratch(ctx, j.image())
	if err != nil {
		return 0, err
	}
	defer toolbox.Close(ctx)
	err = j.withRepository(ctx, place, toolbox, restoreCache, func(ctx context.Context, repo *restic.Repository) error {
		progress := j.startProgress("from " + place)
		snapshots, err := allowedSnapshots(ctx, repo, j.work.GetBackupId())
		if err != nil {
			return err
		}
		if len(snapshots) == 0 {
			return errNoBackup(j.Spec.GetVolume())
		}
		const copiesOnDisk = 1
		newest := snapshots[len(snapshots)-1]
		size, err = repo.Restore(ctx, newest, dockervolume.ScratchDir, copiesOnDisk, progress)
		if err != nil {
			return err
		}
		return repo.Check(ctx, j.backups.IsDefault())
	})
	return size, err
}

// allowedSnapshots opens a repository for reading, and returns its snapshots, oldest first, or only that with an ID.
func allowedSnapshots(ctx context.Context, repo *restic.Repository, only string) ([]restic.Snapshot, error) {
	snapshots, err := repo.Open(ctx, false)
	if err != nil || only == "" {
		return snapshots, err
	}
	snapshots = slices.DeleteFunc(snapshots, func(s restic.Snapshot) bool { return s.ID != only })
	if len(snapshots) == 0 {
		return nil, errs.New(errs.NotFound, "the repository lacks the files of that backup (%s in restic): choose an earlier backup with -at", only)
	}
	return snapshots, nil
}

func errNoBackup(volume string) error {
	return errs.New(errs.NotFound, "there is no backup yet: make one with \"waypoint volume backup %s\"", volume)
}

// Restore is the swap that replaces the files of a job's volume on this machine by those of a backup.
type Restore struct {
	Job *Job

	replacement *replacement
	backup      restic.Snapshot
	staged      *staging // has the files of a volume with copies
	// spare takes its place for a volume that has lost all its copies, while the cluster makes no clones.
	spare *dockervolume.Volume
}

// Fetch reads and verifies the backup.
func (r *Restore) Fetch(ctx context.Context) (string, error) {
	r.Job.restores = true
	source, err := journal{r.Job}.withPoint(ctx, Source{})
	if err != nil {
		return "", err
	}
	j, err := journal{r.Job}.openSource(ctx, source)
	if err != nil {
		return "", err
	}
	r.replacement = &replacement{job: j}
	if stages(j) {
		if err := r.fetchInStore(ctx, j); err != nil {
			return "", fmt.Errorf("%w; nothing was changed", err)
		}
		return "the backup is verified", nil
	}
	scratch := j.volume.Scratch
	switch {
	case j.hasCopies() && j.work.GetVolume().Missing():
		r.spare, err = dockervolume.Open(ctx, j.App, spareName(j.Job, j.Fence.GetJobId()), j.Output)
		scratch = r.emptySpare
	case j.hasCopies():
		_, err = j.awaitOwn(ctx)
	}
	if err != nil {
		return "", err
	}
	if err := r.replacement.check(ctx); err != nil {
		return "", err
	}
	r.replacement.files.Image = j.image()
	r.replacement.files.From, r.backup, err = j.fetch(ctx, scratch)
	return "the backup is verified", err
}

// emptySpare is a scratchFunc whose files go into the spare volume.
func (r *Restore) emptySpare(ctx context.Context, image string) (*dockervolume.Toolbox, error) {
	if err := r.spare.Remove(ctx); err != nil {
		return nil, err
	}
	return r.spare.AsScratch(ctx, image, true)
}

// fill makes a new volume with copies from the spare. The volume counts as missing until it has all files, so that
// neither an app nor a backup gets a part of them if this job is interrupted.
func (r *Restore) fill(ctx context.Context) error {
	j := r.Job
	j.Progress("copying the files")
	spare := plugin.Volume{Name: j.Spec.GetVolume(), Source: spareName(j, j.Fence.GetJobId()), Host: r.spare.Host}
	if _, err := j.Copies.Fill(ctx, spare); err != nil {
		return err
	}
	return j.Copies.EndFill(ctx, spare.Name)
}

// Install stops the volume's apps, replaces the files, and starts the apps again.
func (r *Restore) Install(ctx context.Context) (string, error) {
	j := r.replacement.job
	age := amount.Span(j.AssignedAt.Sub(r.backup.Time))
	message := fmt.Sprintf("on %s, from %s (%s old)", j.volume.Host, describeBackup(r.backup, j.point), age)
	const isNew = `; it is a new volume, so its apps run only after "waypoint up -force"`
	switch {
	case r.spare != nil:
		return message + isNew, r.fill(ctx)
	case r.staged != nil && j.work.GetVolume().Missing():
		return message + isNew, j.Copies.EndFill(ctx, j.Spec.GetVolume())
	case r.staged != nil:
		earlierID, err := r.installClone(ctx)
		return message + "; its earlier files are in backup " + earlierID, err
	}
	snapshotID := ids.New()
	started, err := r.replacement.install(ctx, snapshotID, func() error { return j.reportRestored(ctx) })
	if err != nil {
		return "", err
	}
	if j.hasCopies() {
		return message + "; its earlier files are in backup " + snapshotID, nil
	}
	if j.volume.Exists {
		message += "; its earlier files are in the Docker volume " + r.replacement.files.Before
	}
	recorded := j.work.GetVolume()
	hasMoved := !j.isHere() && recorded.GetHost() != j.volume.Host
	if hasMoved && !recorded.Missing() {
		message += "; any newer files stay on " + recorded.GetHost()
	}
	for _, d := range r.replacement.serving {
		switch {
		case !d.GetStorage().Has(j.Spec.GetVolume()) || slices.Contains(started, d.GetId()):
		case j.volume.OnWorker && recorded.GetMachine() != j.volume.Machine:
			message += fmt.Sprintf("; %s follows when all its volumes are here and its old machine is off or drained",
				d.GetApp().GetApp())
		default:
			message += fmt.Sprintf("; %s does not run here yet: restore its other volumes, if it has any, "+
				"or run \"waypoint up\"", d.GetApp().GetApp())
		}
	}
	return message, nil
}

// Discard removes the fetched files. Those of a runner that is killed go by themselves.
func (r *Restore) Discard(ctx context.Context) error {
	err := r.replacement.discard(ctx)
	if r.spare == nil {
		return err
	}
	defer r.spare.Close()
	return errors.Join(err, r.spare.Remove(ctx))
}

// reportRestored records that the volume on this machine is the project's from now on, even if the job was canceled.
func (j *openJob) reportRestored(ctx context.Context) error {
	ctx, cancel := job.RecordContext(ctx)
	defer cancel()
	id := j.work.GetVolume().GetId()
	if !j.hasCopies() {
		var err error
		id, err = j.volume.Identify(ctx)
		if err != nil {
			return err
		}
	}
	return j.report(ctx, &volumepb.ReportRequest{Host: j.volume.Host, Machine: j.volume.Machine, VolumeId: id})
}

// TimeText formats the time of a backup for messages.
func TimeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// describeBackup names what a job reads: a backup, or the point to which it goes on from there. The point may be nil.
func describeBackup(s restic.Snapshot, point *journalpb.Point) string {
	if point != nil {
		return "the journal's point of " + TimeText(s.Time)
	}
	return "the backup of " + TimeText(s.Time)
}

// backupCopy is a backup in one place. Two keepers have a copy of each backup, with the same time.
type backupCopy struct {
	restic.Snapshot
	place string
}

// scratchFunc starts a toolbox whose scratch directory has no files.
type scratchFunc func(ctx context.Context, image string) (*dockervolume.Toolbox, error)

// fetch returns a toolbox with the files of the backup that the job asks for. If one keeper's copy is damaged, fetch
// tries the next copy, in a new toolbox so that no files of the damaged copy remain.
func (j *openJob) fetch(ctx context.Context, scratch scratchFunc) (*dockervolume.Toolbox, restic.Snapshot, error) {
	var copies []backupCopy
	for {
		toolbox, err := scratch(ctx, j.image())
		if err != nil {
			return nil, restic.Snapshot{}, err
		}
		if copies == nil {
			copies, err = j.findCopies(ctx, toolbox)
		}
		if err == nil {
			err = j.fetchCopy(ctx, toolbox, copies[0])
		}
		if err == nil {
			return toolbox, copies[0].Snapshot, nil
		}
		toolbox.Close(ctx)
		if len(copies) <= 1 || ctx.Err() != nil {
			return nil, restic.Snapshot{}, fmt.Errorf("%w; nothing was changed", err)
		}
		j.printf("%v\n", err)
		copies = copies[1:]
	}
}

// fetchCopy restores one copy of a backup into the scratch directory of a toolbox.
func (j *openJob) fetchCopy(ctx context.Context, toolbox *dockervolume.Toolbox, from backupCopy) error {
	err := j.readCopy(ctx, toolbox, from, func(ctx context.Context, repo *restic.Repository) error {
		const copiesOnDisk = 2 // The files are copied from the scratch directory into the volume.
		size, err := repo.Restore(ctx, from.Snapshot, dockervolume.ScratchDir, copiesOnDisk, j.startProgress("from "+from.place))
		if err == nil {
			j.printf("%s: restored and verified %s\n", from.place, amount.Bytes(size))
		}
		return err
	})
	if err != nil {
		return err
	}
	return journal{j.Job}.replay(ctx, dockervolume.Fetched{Volume: j.volume, Files: toolbox}, j.point)
}

// readCopy calls fn with the opened repository of one copy of a backup.
func (j *openJob) readCopy(ctx context.Context, toolbox *dockervolume.Toolbox, from backupCopy, fn repositoryFunc) error {
	return j.withRepository(ctx, from.place, toolbox, restoreCache, func(ctx context.Context, repo *restic.Repository) error {
		if _, err := repo.Open(ctx, false); err != nil {
			return err
		}
		return fn(ctx, repo)
	})
}

// findCopies returns the copies of the newest backup that the job allows, at least one.
func (j *openJob) findCopies(ctx context.Context, toolbox *dockervolume.Toolbox) ([]backupCopy, error) {
	all, err := j.listCopies(ctx, toolbox)
	if err != nil {
		return nil, err
	}
	if timeOfData(j) != nil {
		return all, nil // The cluster has chosen the one backup that the job may read.
	}
	slices.SortStableFunc(all, func(a, b backupCopy) int { return b.Time.Compare(a.Time) })
	until := cmp.Or(j.Spec.GetBackupAt(), j.Spec.GetFork().GetAt())
	at := slices.IndexFunc(all, func(c backupCopy) bool { return until == nil || !c.Time.After(until.AsTime()) })
	if at < 0 {
		oldest := all[len(all)-1]
		return nil, errs.New(errs.NotFound, "there is no backup until %s: the oldest is of %s",
			TimeText(until.AsTime()), TimeText(oldest.Time))
	}
	chosen := all[at].Time
	return slices.DeleteFunc(all, func(c backupCopy) bool { return !c.Time.Equal(chosen) }), nil
}

// listCopies returns the backups in all places that answer, at least one backup.
func (j *openJob) listCopies(ctx context.Context, toolbox *dockervolume.Toolbox) ([]backupCopy, error) {
	var keepers []string
	for _, k := range j.backups.GetKeepers() {
		keepers = append(keepers, k.GetHost())
	}
	var all []backupCopy
	var failures []error
	for _, place := range j.places(keepers) {
		list := func(ctx context.Context, repo *restic.Repository) error {
			snapshots, err := allowedSnapshots(ctx, repo, j.work.GetBackupId())
			for _, s := range snapshots {
				if timeOfData(j) != nil {
					s.Time = timeOfData(j).AsTime()
				}
				all = append(all, backupCopy{Snapshot: s, place: place})
			}
			return err
		}
		if err := j.withRepository(ctx, place, toolbox, restoreCache, list); err != nil {
			failures = append(failures, err)
		}
	}
	switch {
	case len(all) == 0 && len(failures) > 0:
		return nil, oneLine(failures)
	case len(all) == 0:
		return nil, errNoBackup(j.Spec.GetVolume())
	case len(failures) > 0:
		j.printf("not available: %v\n", oneLine(failures))
	}
	return all, nil
}
