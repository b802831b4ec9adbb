package volumes

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/filetree"
	"waypoint/internal/ids"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// instantLimit is how long a download waits for a snapshot, which a full store may be unable to take.
const instantLimit = 10 * time.Second

// filesJob is a job that serves the files of its volume to a user.
type filesJob struct {
	job   *openJob
	user  filetree.Conn
	files dockervolume.Files
}

// ServeFiles lets a user list, read, write or replace the volume's files, as the job's spec says.
func ServeFiles(ctx context.Context, j *Job, user filetree.Conn) error {
	work := j.Spec.GetFiles()
	f := &filesJob{
		job:   &openJob{Job: j, api: volumepb.NewVolumeServiceClient(j.Conn)},
		user:  user,
		files: dockervolume.Files{Path: work.GetPath(), Writes: work.Writes(), Entrypoint: j.Entrypoint},
	}
	source, err := f.source(ctx)
	if err != nil {
		return err
	}
	if source.TriesBackups {
		_, err := j.run(ctx, func(open *openJob, ctx context.Context) (string, error) {
			f.job = open
			return "", f.serveBackup(ctx, source)
		})
		return err
	}
	f.job.work = &volumepb.GetWorkResponse{Volume: source.GetVolume()}
	f.job.volume, err = dockervolume.Open(ctx, j.App, source.GetVolume().GetSource(), j.Output)
	if err != nil {
		return err
	}
	defer f.job.volume.Close()
	switch {
	case f.job.hasCopies():
		return f.serveCopies(ctx, source.Snapshot)
	case !f.job.isHere():
		return f.job.explainAbsence(ctx)
	}
	if f.access() == jobpb.FilesWork_ACCESS_REPLACE {
		return f.replace(ctx)
	}
	return f.job.volume.Serve(ctx, f.files, user)
}

func (f *filesJob) access() jobpb.FilesWork_Access { return f.job.Spec.GetFiles().GetAccess() }

func (f *filesJob) source(ctx context.Context) (Source, error) {
	answer, err := f.job.api.List(ctx, &volumepb.ListRequest{App: f.job.workspace()})
	if err != nil {
		return Source{}, err
	}
	name := f.job.Spec.GetVolume()
	i := slices.IndexFunc(answer.GetVolumes(), func(v *volumepb.Volume) bool { return v.GetVolume().GetName() == name })
	if i < 0 {
		return Source{}, errs.New(errs.NotFound, `there is no volume %q: see "waypoint volume list"`, name)
	}
	var at time.Time
	if f.job.Spec.GetBackupAt() != nil {
		at = f.job.Spec.GetBackupAt().AsTime()
	}
	return chooseSource(answer.GetVolumes()[i], at)
}

// serveCopies serves a snapshot of a volume with copies or, if that is nil, the present files.
func (f *filesJob) serveCopies(ctx context.Context, snapshot *copiespb.Snapshot) error {
	v, err := f.job.Copies.awaitWriter(ctx, f.job.work.GetVolume().GetId(), writerLimit)
	if err != nil {
		return err
	}
	moved := errs.New(errs.Unavailable, "volume %s has changed its writer", v.GetName())
	if f.job.checkWriter(v) != nil {
		return moved
	}
	f.files.Copies = new(describe(v))
	instant := &copiespb.Snapshot{Kind: copiespb.Snapshot_KIND_BACKUP}
	switch {
	case f.access() == jobpb.FilesWork_ACCESS_REPLACE:
		return f.replace(ctx)
	case snapshot != nil:
		f.job.printf("From %s.\n", describeSnapshot(snapshot))
	case f.access() == jobpb.FilesWork_ACCESS_READ:
		if _, err := f.job.Copies.takeSnapshot(ctx, v.GetId(), instant, instantLimit); err != nil {
			f.job.printf("Warning: the files are read while the apps can change them: %v\n", err)
		} else {
			snapshot = instant
		}
	}
	if snapshot != nil {
		f.files.SnapshotDir = copiespb.SnapshotPath(v.GetId(), snapshot.GetId())
	}
	err = f.job.volume.Serve(ctx, f.files, f.user)
	if !f.files.Writes {
		return err
	}
	if err == nil {
		err = f.job.Copies.awaitCopy(ctx, v.GetId(), time.Now())
	}
	if err == nil {
		_, err = f.job.Copies.takeSnapshot(ctx, v.GetId(), instant, transferLimit)
	}
	// Another writer may have taken the snapshot, without the uploaded files.
	now, readErr := f.job.Copies.API.Get(ctx, &copiespb.GetRequest{Id: v.GetId()})
	if readErr == nil && now.GetVolume().GetGeneration() != v.GetGeneration() {
		return moved
	}
	return cmp.Or(err, readErr)
}

// replace takes the user's files while the apps run, and then swaps them in as a restore does.
func (f *filesJob) replace(ctx context.Context) error {
	serving, err := f.job.servingDeployments(ctx)
	if err != nil {
		return err
	}
	r := dockervolume.Replacement{Entrypoint: f.job.Entrypoint, Before: beforeName(f.job), Done: func() error { return nil }}
	for _, d := range serving {
		r.Serving = append(r.Serving, d.GetId())
	}
	r.Elsewhere, err = f.job.volumesElsewhere(ctx)
	if err != nil {
		return err
	}
	if err := f.job.volume.CheckReplace(ctx, r.Serving); err != nil {
		return err
	}
	f.files.Stages = true
	if err := f.job.volume.Serve(ctx, f.files, f.user); err != nil {
		return err
	}
	kept := "the Docker volume " + r.Before + " on " + f.job.volume.Host
	if f.job.hasCopies() {
		kept = fmt.Sprintf(`a snapshot: "waypoint volume restore -before=restore %s" returns to it`, f.job.Spec.GetVolume())
		err = f.job.replaceCopies(ctx, r, ids.New())
	} else {
		_, err = f.job.volume.Replace(ctx, r)
	}
	if err != nil {
		return err
	}
	f.job.printf("The earlier files are in %s.\n", kept)
	if err := f.job.volume.RemoveStaged(context.WithoutCancel(ctx)); err != nil {
		f.job.printf("Warning: %v\n", err)
	}
	return nil
}

// serveBackup serves the last backup up to the job's time, unless the source's snapshot is newer.
func (f *filesJob) serveBackup(ctx context.Context, s Source) error {
	toolbox, err := f.job.volume.Scratch(ctx, f.job.image())
	if err != nil {
		return err
	}
	defer toolbox.Close(ctx)
	copies, err := f.job.findCopies(ctx, toolbox)
	isOlder := err == nil && !copies[0].Time.After(s.Snapshot.GetCreatedAt().AsTime())
	if s.Snapshot != nil && (isOlder || errs.Is(err, errs.NotFound)) {
		return f.serveCopies(ctx, s.Snapshot)
	}
	if err != nil {
		return err
	}
	f.job.printf("From the backup of %s.\n", TimeText(copies[0].Time))
	tree := backupTree{ctx: ctx, job: f.job, toolbox: toolbox, copies: copies}
	if f.access() == jobpb.FilesWork_ACCESS_LIST {
		return filetree.Serve(f.user, tree)
	}
	for _, c := range copies {
		err = tree.use(c, func(ctx context.Context, repo *restic.Repository) error {
			progress := f.job.startProgress("fetching from " + c.place)
			return repo.RestorePath(ctx, c.Snapshot, dockervolume.DataDir, f.files.Path, dockervolume.ScratchDir, progress)
		})
		if err == nil {
			f.files.Backup = toolbox
			return f.job.volume.Serve(ctx, f.files, f.user)
		}
	}
	return err
}

// backupTree lists the files of a backup without fetching them.
type backupTree struct {
	ctx     context.Context
	job     *openJob
	toolbox *dockervolume.Toolbox
	copies  []backupCopy
}

func (t backupTree) use(c backupCopy, fn repositoryFunc) error {
	return t.job.withRepository(t.ctx, c.place, t.toolbox, restoreCache, func(ctx context.Context, repo *restic.Repository) error {
		if _, err := repo.Open(ctx, false); err != nil {
			return err
		}
		return fn(ctx, repo)
	})
}

func (t backupTree) Do(req filetree.Request, _ io.Reader, out io.Writer) (filetree.Stats, error) {
	name, err := filetree.Dir{Within: t.job.Spec.GetFiles().GetPath()}.Admit(req.Path)
	if err != nil {
		return filetree.Stats{}, err
	}
	if req.Action != filetree.ActionList {
		return filetree.Stats{}, errs.New(errs.Invalid, "this job only lists files")
	}
	return filetree.Stats{}, t.use(t.copies[0], func(ctx context.Context, repo *restic.Repository) error {
		return repo.List(ctx, t.copies[0].Snapshot, dockervolume.DataDir, name, req.Depth, func(e filetree.Entry) {
			_ = e.Encode(out) // Serve notices a broken connection.
		})
	})
}
