package runner

import (
	"context"
	"fmt"
	"path"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/runner/bucket"
	"waypoint/runner/projectfile"
)

// chooseBackupKeys decides the keys for the buckets of the apps' volumes, and tries each bucket whose key or settings
// are new. It runs before the job changes anything. Later, backupStage gives the decisions to the cluster.
func (p *pipeline) chooseBackupKeys(ctx context.Context, apps []*projectfile.App) error {
	p.buckets = map[string]bucket.Decision{}
	for _, app := range apps {
		for _, b := range app.Backups {
			if b.Store.GetBucket() == "" {
				continue
			}
			stored, err := p.storedBucket(ctx, b.Volume)
			if err != nil {
				return fmt.Errorf("look up the backups of volume %s: %w", b.Volume, err)
			}
			p.Log.Hide(stored.GetSecretAccessKey())
			update := bucket.Update{
				Wanted:        b.Store,
				KeySource:     b.KeySource,
				Stored:        stored,
				Folder:        path.Join(b.Store.GetPath(), "volumes", p.project.Name, p.project.Workspace),
				CreatesBucket: true,
				SkipCheck:     p.Spec.GetSkipStoreCheck(),
			}
			p.buckets[b.Volume], err = update.Decide(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", b.Position, err)
			}
		}
	}
	return nil
}

// storedBucket returns the store that the cluster has for a volume, or nil. With servers before release 0.3, the store
// lacks its key.
func (p *pipeline) storedBucket(ctx context.Context, volume string) (*backuppb.Store, error) {
	api := volumepb.NewVolumeServiceClient(p.Conn)
	answer, err := api.GetStore(ctx, &volumepb.GetStoreRequest{Name: volume})
	if !errs.Is(err, errs.Unimplemented) {
		return answer.GetStore(), err
	}
	workspace := &apppb.Ref{Project: p.project.Name, Workspace: p.project.Workspace}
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
