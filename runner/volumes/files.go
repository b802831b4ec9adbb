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

// ServeFiles lets a user list, read or write the volume's files, as the job's spec says.
func ServeFiles(ctx context.Context, j *Job, user filetree.Conn) error {
	source, err := j.source(ctx)
	if err != nil {
		return err
	}
	source, err = journal{j}.withPoint(ctx, source)
	if err != nil {
		return err
	}
	f := &filesJob{user: user, files: j.files()}
	if source.TriesBackups {
		f.job, err = journal{j}.openSource(ctx, source)
	} else {
		f.job, err = j.openRecord(ctx, source.GetVolume())
	}
	if err != nil {
		return err
	}
	defer f.job.volume.Close()
	switch {
	case source.TriesBackups:
		return f.serveBackup(ctx, source)
	case f.job.hasCopies():
		return f.serveCopies(ctx, source.Snapshot)
	case !f.job.isHere():
		return f.job.explainAbsence(ctx)
	}
	return f.job.volume.Serve(ctx, f.files, user)
}

// files returns what the job's user may reach.
func (j *Job) files() dockervolume.Files {
	work := j.Spec.GetFiles()
	return dockervolume.Files{Path: work.GetPath(), Writes: work.Writes(), Entrypoint: j.Entrypoint}
}

func (f *filesJob) access() jobpb.FilesWork_Access { return f.job.Spec.GetFiles().GetAccess() }

// source returns the job's volume, at the time that the user has asked for.
func (j *Job) source(ctx context.Context) (Source, error) {
	answer, err := j.api().List(ctx, &volumepb.ListRequest{App: j.workspace()})
	if err != nil {
		return Source{}, err
	}
	name := j.Spec.GetVolume()
	i := slices.IndexFunc(answer.GetVolumes(), func(v *volumepb.Volume) bool { return v.GetVolume().GetName() == name })
	if i < 0 {
		return Source{}, errs.New(errs.NotFound, `there is no volume %q: see "waypoint volume list"`, name)
	}
	var at time.Time
	if j.Spec.GetBackupAt() != nil {
		at = j.Spec.GetBackupAt().AsTime()
	}
	return chooseSource(answer.GetVolumes()[i], at)
}

// serveCopies serves a snapshot of a volume with copies or, if that is nil, the present files.
func (f *filesJob) serveCopies(ctx context.Context, snapshot *copiespb.Snapshot) error {
	v, err := f.job.awaitServable(ctx)
	if err != nil {
		return err
	}
	f.files.Copies = new(describe(v))
	f.files.Subpaths = map[string]string{}
	for _, subpath := range v.GetSubpaths() {
		f.files.Subpaths[copiespb.PathOfSubpath(v.GetId(), subpath)] = subpath
	}
	instant := &copiespb.Snapshot{Kind: copiespb.Snapshot_KIND_BACKUP}
	switch {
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
		return errMoved(v)
	}
	return cmp.Or(err, readErr)
}

// awaitServable waits until a volume with copies can be mounted. If that is on another machine, the user's command tries
// again there.
func (j *openJob) awaitServable(ctx context.Context) (*copiespb.Volume, error) {
	v, err := j.Copies.awaitWriter(ctx, j.work.GetVolume().GetId(), writerLimit)
	if err == nil && j.checkWriter(v) != nil {
		err = errMoved(v)
	}
	return v, err
}

func errMoved(v *copiespb.Volume) error {
	return errs.New(errs.Unavailable, "volume %s has changed its primary machine", v.GetName())
}

// Upload is the swap that replaces the files of a job's volume by those of a user.
type Upload struct {
	Job  *Job
	User filetree.Conn

	replacement *replacement
}

// Fetch takes the user's files.
func (u *Upload) Fetch(ctx context.Context) (string, error) {
	source, err := u.Job.source(ctx)
	if err != nil {
		return "", err
	}
	j, err := u.Job.openRecord(ctx, source.GetVolume())
	if err != nil {
		return "", err
	}
	u.replacement = &replacement{job: j}
	files := j.files()
	files.Stages = true
	if j.hasCopies() {
		v, err := j.awaitServable(ctx)
		if err != nil {
			return "", err
		}
		files.Copies = new(describe(v))
	} else if !j.isHere() {
		return "", j.explainAbsence(ctx)
	}
	if err := u.replacement.check(ctx); err != nil {
		return "", err
	}
	return "the files are uploaded", j.volume.Serve(ctx, files, u.User)
}

// Install stops the volume's apps, replaces the files, and starts the apps again.
func (u *Upload) Install(ctx context.Context) (string, error) {
	j := u.replacement.job
	if _, err := u.replacement.install(ctx, ids.New(), func() error { return nil }); err != nil {
		return "", err
	}
	u.replacement.dropsStaged = true
	kept := "the Docker volume " + u.replacement.files.Before + " on " + j.volume.Host
	if j.hasCopies() {
		kept = fmt.Sprintf(`a backup on the machines: "waypoint restore -before=restore %s" returns to it`, j.Spec.GetVolume())
	}
	j.printf("The earlier files are in %s.\n", kept)
	return "on " + j.Host, nil
}

// Discard removes the uploaded files once they are installed. Until then the repeated command goes on from them.
func (u *Upload) Discard(ctx context.Context) error { return u.replacement.discard(ctx) }

// serveBackup serves the last backup up to the job's time, unless the source's snapshot is newer.
func (f *filesJob) serveBackup(ctx context.Context, s Source) error {
	if isServed, err := f.serveFromStore(ctx, s); isServed {
		return err
	}
	toolbox, err := f.job.volume.Scratch(ctx, f.job.image())
	if err != nil {
		return err
	}
	defer toolbox.Close(ctx)
	copies, err := f.job.findCopies(ctx, toolbox)
	if s.prefersSnapshot(copies, err) {
		return f.serveCopies(ctx, s.Snapshot)
	}
	if err != nil {
		return err
	}
	f.job.printf("From %s.\n", describeBackup(copies[0].Snapshot, f.job.point))
	if f.job.point.Changes(s.Name()) { // The changes can come from any file, so all are needed.
		if err := f.job.fetchCopy(ctx, toolbox, copies[0]); err != nil {
			return err
		}
		f.files.Backup = toolbox
		return f.job.volume.Serve(ctx, f.files, f.user)
	}
	if f.access() == jobpb.FilesWork_ACCESS_LIST {
		return filetree.Serve(f.user, backupTree{ctx: ctx, job: f.job, toolbox: toolbox, backup: copies[0]})
	}
	for _, c := range copies {
		err = f.job.readCopy(ctx, toolbox, c, func(ctx context.Context, repo *restic.Repository) error {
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
	backup  backupCopy
}

func (t backupTree) Do(req filetree.Request, _ io.Reader, out io.Writer) (filetree.Stats, error) {
	name, err := filetree.Dir{Within: t.job.Spec.GetFiles().GetPath()}.Admit(req.Path)
	if err != nil {
		return filetree.Stats{}, err
	}
	if req.Action != filetree.ActionList {
		return filetree.Stats{}, errs.New(errs.Invalid, "this job only lists files")
	}
	return filetree.Stats{}, t.job.readCopy(t.ctx, t.toolbox, t.backup, func(ctx context.Context, repo *restic.Repository) error {
		isOnPage := req.Page.Filter() // Restic can only read a directory as a whole.
		return repo.List(ctx, t.backup.Snapshot, dockervolume.DataDir, name, req.Depth, func(e filetree.Entry) {
			if isOnPage(e.Path) {
				_ = e.Encode(out) // Serve notices a broken connection.
			}
		})
	})
}
