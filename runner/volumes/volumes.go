// Package volumes is what a runner does for the volumes of apps: it backs them up with restic, to a bucket or to other
// machines, tests and restores these backups, and tells the cluster which volumes its machine has. It also gives
// deployments their volumes with copies, and sends the apps after these when they change their writer. And it
// copies volumes of both kinds for a fork of their workspace.
//
// It must not know how jobs reach a runner, nor when backups are due: the leader decides that.
package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/journalpb"
	"waypoint/api/volumepb"
	"waypoint/internal/amount"
	"waypoint/internal/bucket"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/keeper"
	"waypoint/runner/volumes/restic"
)

const (
	// restoreCache is restic's cache for restores. It ends with the container, so everything is read from the store.
	restoreCache = "/tmp/cache"
	// progressInterval is the shortest time between two reports of progress, because each is a command in Raft's log.
	progressInterval = 5 * time.Second
)

// Job is a job about one volume. Its methods return a message for users.
type Job struct {
	Conn       grpc.ClientConnInterface
	Fence      *deploymentpb.Fence
	Spec       *jobpb.Spec
	AssignedAt time.Time     // when the job was assigned, by the cluster's clock
	Host       string        // the name of the runner's machine
	App        plugin.App    // the project and workspace of the volume; it names no app
	Entrypoint plugin.Binary // finds the program that copies restored files
	Copies     *Copies       // is used if the volume has copies

	Output   io.Writer
	Hide     func(secrets ...string) // keeps secrets out of the job's output and errors
	Progress func(message string)    // shows what the job is doing

	restores bool // the files that the job reads go back into a volume
}

// Backup backs up the volume while its apps run.
func (j *Job) Backup(ctx context.Context) (string, error) { return j.run(ctx, (*openJob).backup) }

// Test restores the newest backup into a scratch volume, and checks the repository. It changes nothing.
func (j *Job) Test(ctx context.Context) (string, error) { return j.run(ctx, (*openJob).test) }

// openJob is a job that has got its work from the cluster and has opened its volume in the engine.
type openJob struct {
	*Job
	work    *volumepb.GetWorkResponse
	backups *volumepb.Backups
	volume  *dockervolume.Volume
	point   *journalpb.Point // is set if the job goes on from its one backup to a point of the journal
}

// run opens the job and calls fn with it.
func (j *Job) run(ctx context.Context, fn func(*openJob, context.Context) (string, error)) (string, error) {
	open, err := j.open(ctx)
	if err != nil {
		return "", err
	}
	defer open.volume.Close()
	return fn(open, ctx)
}

// open opens the job's volume with its backups. The caller closes the volume.
func (j *Job) open(ctx context.Context) (*openJob, error) { return j.openAt(ctx, "") }

// openAt is like open, with only the backup in the saved checkpoint that has an ID, unless that is empty.
func (j *Job) openAt(ctx context.Context, checkpointID string) (*openJob, error) {
	work, err := j.api().GetWork(ctx, &volumepb.GetWorkRequest{Name: j.Spec.GetVolume(), CheckpointId: checkpointID})
	if err != nil {
		return nil, err
	}
	j.Hide(work.GetBackups().GetSchedule().GetStore().GetSecretAccessKey())
	j.Hide(work.GetPasswords()...)
	open, err := j.openRecord(ctx, work.GetVolume())
	if err != nil {
		return nil, err
	}
	open.work = work
	open.backups = work.GetBackups()
	return open, nil
}

// openRecord is like open for any volume, without its backups.
func (j *Job) openRecord(ctx context.Context, record *deploymentpb.Volume) (*openJob, error) {
	volume, err := dockervolume.Open(ctx, j.App, record.GetSource(), j.Output)
	if err != nil {
		return nil, err
	}
	return &openJob{Job: j, work: &volumepb.GetWorkResponse{Volume: record}, volume: volume}, nil
}

func (j *Job) api() volumepb.VolumeServiceClient { return volumepb.NewVolumeServiceClient(j.Conn) }

func (j *openJob) printf(format string, args ...any) { fmt.Fprintf(j.Output, format, args...) }

// workspace selects all apps that can have the volume.
func (j *Job) workspace() *apppb.Ref {
	return &apppb.Ref{Project: j.Spec.GetProject(), Workspace: j.Spec.GetWorkspace()}
}

// isHere reports whether this machine has the very volume that the cluster has recorded.
func (j *openJob) isHere() bool { return j.volume.Is(ForPlugin(j.work.GetVolume())) }

// image returns the image of the containers in which restic runs.
func (j *openJob) image() string { return j.backups.GetSchedule().GetImage() }

// startProgress shows what the job is doing now. The returned function adds how far that has come.
func (j *Job) startProgress(doing string) func(percent int) {
	j.Progress(doing)
	began := time.Now()
	shownAt, shown := began, 0
	return func(percent int) {
		if time.Since(shownAt) < progressInterval || percent == shown { // The cluster takes a new message for progress.
			return
		}
		shownAt, shown = time.Now(), percent
		message := fmt.Sprintf("%s: %d%%", doing, percent)
		if 0 < percent && percent < 100 {
			left := time.Since(began) / time.Duration(percent) * time.Duration(100-percent)
			message += ", about " + amount.Span(max(left, time.Second)) + " left"
		}
		j.Progress(message)
	}
}

// report records what the job has done, even if the job was canceled.
func (j *openJob) report(ctx context.Context, report *volumepb.ReportRequest) error {
	ctx, cancel := job.RecordContext(ctx)
	defer cancel()
	report.Fence = j.Fence
	if _, err := j.api().Report(ctx, report); err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	return nil
}

// hasBucket reports whether the backups are in a bucket. Otherwise they are on keepers.
func (j *openJob) hasBucket() bool { return j.backups.URL() != "" }

// places returns where the job looks for repositories: the bucket if the backups have one, and otherwise the keepers
// with these host names.
func (j *openJob) places(keepers []string) []string {
	if j.hasBucket() {
		return []string{j.backups.Location()}
	}
	return keepers
}

// repositoryFunc does something with a repository, which can be reached only until the function returns.
type repositoryFunc func(context.Context, *restic.Repository) error

// withRepository calls fn with the repository in one of the places. Restic runs in the shell, with its cache in the
// given directory. Errors begin with the place.
func (j *openJob) withRepository(
	ctx context.Context, place string, shell restic.Shell, cache string, fn repositoryFunc,
) error {
	repo := &restic.Repository{Shell: shell, Passwords: j.work.GetPasswords(), Cache: cache, Output: j.Output}
	var err error
	if j.hasBucket() {
		err = inBucket(ctx, j.backups.Repository(), repo, fn)
	} else {
		remote := keeper.Remote{API: j.api(), Host: place}
		err = remote.Use(ctx, func(ctx context.Context, url string) error {
			repo.URL = url
			return fn(ctx, repo)
		})
	}
	if err != nil {
		return fmt.Errorf("%s: %w", place, err)
	}
	return nil
}

// inBucket points repo at the path of a store, and calls fn if the store answers.
func inBucket(ctx context.Context, store *backuppb.Store, repo *restic.Repository, fn repositoryFunc) error {
	repo.URL = "s3:" + store.GetEndpoint() + "/" + path.Join(store.GetBucket(), store.GetPath())
	repo.CA = store.GetCa()
	repo.Env = []string{
		"AWS_ACCESS_KEY_ID=" + store.GetAccessKeyId(),
		"AWS_SECRET_ACCESS_KEY=" + store.GetSecretAccessKey(),
		"AWS_DEFAULT_REGION=" + store.GetRegion(),
	}
	if err := bucket.Check(ctx, store); err != nil {
		return err
	}
	return fn(ctx, repo)
}

// oneLine joins errors so that they fit into a table's cell.
func oneLine(failures []error) error {
	return errors.New(strings.ReplaceAll(errors.Join(failures...).Error(), "\n", "; "))
}
