package data

import (
	"context"
	"fmt"
	"path"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/runner/bucket"
	"waypoint/runner/job"
	"waypoint/runner/projectfile"
)

// ChooseBuckets decides the keys for the buckets of the apps' volumes, by the volumes' names. It tries each bucket whose
// key or settings are new, so call it before the job changes anything.
func ChooseBuckets(
	ctx context.Context, j *job.Job, project *projectfile.Project, apps []*projectfile.App,
) (map[string]bucket.Decision, error) {
	workspace := &apppb.Ref{Project: project.Name, Workspace: project.Workspace}
	buckets := map[string]bucket.Decision{}
	for _, app := range apps {
		for _, b := range app.Backups {
			if b.Store.GetBucket() == "" {
				continue
			}
			stored, err := storedBucket(ctx, j, workspace, b.Volume)
			if err != nil {
				return nil, fmt.Errorf("look up the backups of volume %s: %w", b.Volume, err)
			}
			j.Log.Hide(stored.GetSecretAccessKey())
			update := bucket.Update{
				Wanted:        b.Store,
				KeySource:     b.KeySource,
				Stored:        stored,
				Folder:        path.Join(b.Store.GetPath(), "volumes", project.Name, project.Workspace),
				CreatesBucket: true,
				SkipCheck:     j.Spec.GetSkipStoreCheck(),
			}
			buckets[b.Volume], err = update.Decide(ctx)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", b.Position, err)
			}
		}
	}
	return buckets, nil
}

// storedBucket returns the store that the cluster has for a volume, or nil. With servers before release 0.3, the store
// lacks its key.
func storedBucket(ctx context.Context, j *job.Job, workspace *apppb.Ref, volume string) (*backuppb.Store, error) {
	api := volumepb.NewVolumeServiceClient(j.Conn)
	answer, err := api.GetStore(ctx, &volumepb.GetStoreRequest{Name: volume})
	if !errs.Is(err, errs.Unimplemented) {
		return answer.GetStore(), err
	}
	list, err := api.List(ctx, &volumepb.ListRequest{App: workspace})
	if errs.Is(err, errs.Unimplemented) {
		return nil, errBackupsTooNew()
	}
	for _, v := range list.GetVolumes() {
		if v.GetVolume().GetName() == volume {
			return v.GetBackups().GetSchedule().GetStore(), nil
		}
	}
	return nil, err
}
