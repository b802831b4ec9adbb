package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/job"
	"waypoint/runner/projectfile"
	"waypoint/runner/volumes"
)

// saveStage takes a checkpoint of a workspace, and saves it in the cluster's bucket.
type saveStage struct{ *operation }

func (s saveStage) api() checkpointpb.BackupServiceClient {
	return checkpointpb.NewBackupServiceClient(s.Conn)
}

// run goes on after the failure of a volume or a database, and then saves the others as a partial checkpoint.
func (s saveStage) run(ctx context.Context) error {
	// With a bucket that is full, restic and pgBackRest would fail only after minutes, and would not say why.
	if err := imageBucket(s.operation).Try(ctx); err != nil {
		return fmt.Errorf("try the cluster's bucket: %w", err)
	}
	archives := databaseStage(s).job().Archives()
	if err := archives.AwaitBaseBackups(ctx); err != nil {
		s.Printf("Warning: %v\n", err) // Archive refuses a database that still lacks its backup.
	}
	c, err := takeCheckpoint(ctx, s.operation)
	if err != nil {
		return err
	}
	request := &checkpointpb.FinishRequest{Fence: s.Fence, DatabaseBytes: map[string]uint64{}}
	var failures []error
	for _, db := range c.GetDatabases() {
		archive := func() (string, error) { return archives.Archive(ctx, db) }
		if err := s.Stage("database "+db.GetName(), "", archive); err != nil {
			failures = append(failures, err)
			request.FailedDatabases = append(request.FailedDatabases, db.GetName())
		}
		request.DatabaseBytes[db.GetName()] = db.GetBytes()
	}
	for _, v := range c.GetVolumes() {
		save := func() (string, error) { return s.saveVolume(ctx, c.GetId(), v) }
		if err := s.Stage("volume "+v.GetName(), "", save); err != nil {
			failures = append(failures, err)
			request.FailedVolumes = append(request.FailedVolumes, v.GetName())
		}
	}
	if len(failures) == 0 || len(failures) < len(c.GetDatabases())+len(c.GetVolumes()) {
		failures = append(failures, s.Stage("save", "", func() (string, error) { return s.finish(ctx, c, request) }))
	}
	return errors.Join(failures...)
}

// saveVolume saves a volume on its machine, and notes in v which image has done that.
func (s saveStage) saveVolume(ctx context.Context, checkpointID string, v *checkpointpb.Volume) (string, error) {
	api := volumepb.NewVolumeServiceClient(s.Conn)
	work, err := api.GetWork(ctx, &volumepb.GetWorkRequest{Name: v.GetName()})
	switch {
	case err == nil && work.GetBackups() == nil:
		return "left out", nil
	case v.GetFailure() != "":
		return "", errs.New(errs.Conflict, "%s", v.GetFailure())
	case err != nil:
		return "", err
	}
	v.ToolImage = work.GetBackups().GetSchedule().GetImage()
	stage := "volume " + v.GetName()
	target := &jobpb.Target{Host: work.GetVolume().Agent()}
	part := job.NewPart(s.Job, target, v.GetName(), &jobpb.CheckpointWork{Id: checkpointID, Save: true})
	if target.GetHost() != s.Host {
		return job.RunPart(ctx, s.Job, part, s.Progress(stage))
	}
	here := volumeJob(s.operation, stage)
	here.Spec = part
	return volumes.Save(ctx, here, s.provideTool)
}

func (s saveStage) provideTool(ctx context.Context, image string) (string, error) {
	return toolImage(ctx, s.operation, image)
}

// finish saves the images, and records that the checkpoint is saved.
func (s saveStage) finish(ctx context.Context, c *checkpointpb.Checkpoint, request *checkpointpb.FinishRequest) (string, error) {
	recipes, err := listRecipes(ctx, s.operation, c)
	if err != nil {
		return "", err
	}
	images, err := saveImages(ctx, s.operation, c, recipes)
	if err != nil {
		return "", err
	}
	request.Images = images
	request.MissingImages = c.GetLeftOut()
	answer, err := s.api().Finish(ctx, request)
	if err != nil {
		return "", err
	}
	for _, text := range answer.GetLeftOut() {
		s.Printf("left out: %s\n", text)
	}
	kind := "checkpoint"
	if len(request.GetFailedDatabases())+len(request.GetFailedVolumes()) > 0 {
		kind = "only a part of checkpoint"
	}
	return fmt.Sprintf("%s %s of %s, with %s",
		kind, c.GetId(), volumes.TimeText(c.GetTakenAt().AsTime()), amount.Count(len(images), "image")), nil
}

// leaveOut tells the cluster which volumes say "backup = false", unless it knows that.
func (s saveStage) leaveOut(ctx context.Context, blocks []projectfile.Volume) error {
	var names []string
	for _, v := range blocks {
		if v.NoBackup {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	if s.IsDisposable() || slices.Equal(names, s.Registration.GetLeftOutVolumes()) {
		return nil
	}
	if _, err := s.api().LeaveOut(ctx, &checkpointpb.LeaveOutRequest{Fence: s.Fence, Volumes: names}); err != nil {
		return fmt.Errorf(`record the volumes with "backup = false": %w`, err)
	}
	return nil
}
