package volumes

import (
	"context"

	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
	"waypoint/runner/volumes/dockervolume"
)

// replacement copies other files into a volume on this machine, and keeps its present ones. All swaps that bring files
// from elsewhere install them in this way.
type replacement struct {
	job         *openJob
	files       dockervolume.Replacement // the swap sets From and Image, unless its files are staged
	serving     []*deploymentpb.Deployment
	dropsStaged bool // the staged files are no longer needed
}

// check finds the apps that install starts again, and refuses a volume whose users it could not stop. A swap needs it
// unless the workspace has no apps.
func (r *replacement) check(ctx context.Context) error {
	j := r.job
	status, err := deploymentpb.NewDeploymentServiceClient(j.Conn).Status(ctx, &deploymentpb.StatusRequest{App: j.workspace()})
	if err != nil {
		return err
	}
	for _, app := range status.GetApps() {
		d := app.GetDeployment()
		if d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED && d.GetInstances() > 0 {
			r.serving = append(r.serving, d)
			r.files.Serving = append(r.files.Serving, d.GetId())
		}
	}
	list, err := j.api().List(ctx, &volumepb.ListRequest{App: j.workspace()})
	if err != nil {
		return err
	}
	for _, record := range list.GetVolumes() {
		if v := record.GetVolume(); v.Missing() || v.GetHost() != j.volume.Host {
			r.files.Elsewhere = append(r.files.Elsewhere, v.GetSource())
		}
	}
	return j.volume.CheckReplace(ctx, r.files.Serving)
}

// install replaces the files, and returns the IDs of the deployments that it has started. It calls done before it
// starts any. A volume with copies keeps its present files in a snapshot with the given ID, unless that is empty. A plain
// volume keeps them in the Docker volume files.Before.
func (r *replacement) install(ctx context.Context, snapshotID string, done func() error) (started []string, err error) {
	j := r.job
	r.files.Done = done
	r.files.Entrypoint = j.Entrypoint
	r.files.Before = j.work.GetVolume().GetSource() + "-before-" + j.AssignedAt.Format("20060102-150405")
	if j.hasCopies() {
		v, err := j.awaitOwn(ctx)
		if err != nil {
			return nil, err
		}
		r.files.Copies = &dockervolume.Copies{
			Volume: describe(v),
			Keep: func() (string, error) {
				if snapshotID == "" {
					return j.snapshotDir(ctx)
				}
				before := &copiespb.Snapshot{Id: snapshotID, Kind: copiespb.Snapshot_KIND_RESTORE}
				if _, err := j.Copies.takeSnapshot(ctx, v.GetId(), before, transferLimit); err != nil {
					return "", err
				}
				return j.snapshotDir(ctx) // The writer does not show a snapshot of the other kind.
			},
			// An app must not start on files that a takeover would replace by half-restored ones.
			Confirm: func() error {
				_, err := j.snapshot(context.WithoutCancel(ctx), copiespb.Snapshot_KIND_BACKUP)
				return err
			},
		}
	}
	j.Progress("replacing the files")
	return j.volume.Replace(ctx, r.files)
}

// discard ends the toolbox with the other files, and closes the volume. The replacement may be nil.
func (r *replacement) discard(ctx context.Context) error {
	if r == nil {
		return nil
	}
	defer r.job.volume.Close()
	if r.files.From != nil {
		r.files.From.Close(ctx)
	}
	err := r.job.volume.RemoveUnstarted(ctx)
	if err == nil && r.dropsStaged {
		err = r.job.volume.RemoveStaged(ctx)
	}
	return err
}
