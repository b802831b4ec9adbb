package runner

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/runner/bucket"
	"waypoint/runner/plugin/local"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/keeper"
	"waypoint/runner/volumes/restic"
)

// ownCache is restic's cache for restores. It ends with the container, so that all is read from the store.
const ownCache = "/tmp/cache"

// keep serves a connection to the backups that this machine keeps for another one, until it ends or the runner stops.
func (r *Runner) keep(ctx context.Context, keep *runnerpb.Keep) {
	r.keeping.Go(func() {
		state, err := local.DefaultStateDir()
		if err == nil {
			err = keeper.Serve(ctx, volumepb.NewVolumeServiceClient(r.config.Client.Conn()), filepath.Join(filepath.Dir(state), "backups"), keep)
		}
		if err != nil && ctx.Err() == nil {
			r.config.Logger.Warn("a connection to the backups on this machine has failed", "repository", keep.GetRepository(), "error", err)
		}
	})
}

// volumeJob is what the jobs about a volume share.
type volumeJob struct {
	*operation
	name    string // of the stage
	api     volumepb.VolumeServiceClient
	work    *volumepb.GetWorkResponse
	backups *volumepb.Backups
	volume  *dockervolume.Volume
}

func runVolumeJob(ctx context.Context, o *operation) error {
	j := &volumeJob{operation: o, api: volumepb.NewVolumeServiceClient(o.config.Client.Conn())}
	var do func(context.Context) (string, error)
	switch o.spec.GetOperation() {
	case jobpb.Operation_OPERATION_VOLUME_BACKUP:
		j.name, do = "backup", volumeBackup{j}.run
	case jobpb.Operation_OPERATION_VOLUME_TEST:
		j.name, do = "test", volumeRestore{j}.test
	default:
		j.name, do = "restore", volumeRestore{j}.run
	}
	j.name += " " + o.spec.GetVolume()
	err := o.stage(j.name, "", func() (message string, err error) {
		if j.work, err = j.api.GetWork(ctx, &volumepb.GetWorkRequest{}); err != nil {
			return "", err
		}
		j.backups = j.work.GetBackups()
		secrets := map[string]string{"key": j.backups.GetSchedule().GetStore().GetSecretAccessKey()}
		for i, password := range j.work.GetPasswords() {
			secrets[fmt.Sprint(i)] = password
		}
		o.setSecrets(secrets)
		if j.volume, err = dockervolume.Open(ctx, o.appOf(j.workspace()), j.work.GetVolume().GetSource(), o.attempt); err != nil {
			return "", err
		}
		defer j.volume.Close()
		return do(ctx)
	})
	return errors.Unwrap(err) // the status of the volume shows it, next to the name
}

// workspace selects all apps that can have the volume.
func (j *volumeJob) workspace() *apppb.Ref {
	return &apppb.Ref{Project: j.spec.GetProject(), Workspace: j.spec.GetWorkspace()}
}

// here reports whether this machine has the volume that the cluster knows.
func (j *volumeJob) here() bool { return j.volume.Is(pluginVolume(j.work.GetVolume())) }

// progress returns a function that shows how far the work with a place has come.
func (j *volumeJob) progress(doing string) func(percent int) {
	const pause = 5 * time.Second // each update is a command
	j.update(j.name, "", jobpb.StageState_STAGE_STATE_RUNNING, doing)
	last := time.Now()
	return func(percent int) {
		if time.Since(last) >= pause {
			last = time.Now()
			j.update(j.name, "", jobpb.StageState_STAGE_STATE_RUNNING, fmt.Sprintf("%s: %d%%", doing, percent))
		}
	}
}

// report records what the job has done.
func (j *volumeJob) report(ctx context.Context, report *volumepb.ReportRequest) error {
	ctx, cancel := recording(ctx)
	defer cancel()
	report.Fence = j.fence
	if _, err := j.api.Report(ctx, report); err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	return nil
}

// places returns the bucket of the backups if they have one, otherwise the hosts of keepers.
func (j *volumeJob) places(hosts []string) []string {
	if j.backups.URL() != "" {
		return []string{j.backups.Location()}
	}
	return hosts
}

// use calls fn with the repository in one of the places. Errors begin with the place.
func (j *volumeJob) use(ctx context.Context, place string, shell restic.Shell, cache string, fn func(context.Context, *restic.Repository) error) (err error) {
	repo := &restic.Repository{Shell: shell, URL: j.backups.URL(), Passwords: j.work.GetPasswords(), Cache: cache, Output: j.attempt}
	if store := j.backups.GetSchedule().GetStore(); repo.URL != "" {
		repo.CA = store.GetCa()
		repo.Env = []string{"AWS_ACCESS_KEY_ID=" + store.GetAccessKeyId(), "AWS_SECRET_ACCESS_KEY=" + store.GetSecretAccessKey(), "AWS_DEFAULT_REGION=" + store.GetRegion()}
		if err = bucket.Check(ctx, store); err == nil {
			err = fn(ctx, repo)
		}
	} else {
		err = keeper.Remote{API: j.api, Host: place}.Use(ctx, func(ctx context.Context, url string) error {
			repo.URL = url
			return fn(ctx, repo)
		})
	}
	if err != nil {
		return fmt.Errorf("%s: %w", place, err)
	}
	return nil
}
