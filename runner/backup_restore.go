package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
	"waypoint/api/recipepb"
	"waypoint/api/workspacepb"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// recoveryStage restores the job's workspace from a saved checkpoint. The cluster records how far the restore has come,
// and each attempt goes on from there.
type recoveryStage struct {
	*operation
	work   *workspacepb.GetWorkResponse
	images map[string]string // the names that the checkpoint's images have now
}

func (s *recoveryStage) api() workspacepb.RestoreServiceClient {
	return workspacepb.NewRestoreServiceClient(s.Conn)
}

// load reads what is left to do.
func (s *recoveryStage) load(ctx context.Context) (err error) {
	s.work, err = s.api().GetWork(ctx, &workspacepb.GetWorkRequest{})
	return err
}

func (s *recoveryStage) phase() projectpb.Restore_Phase { return s.work.GetRestore().GetPhase() }

func (s *recoveryStage) advance(ctx context.Context, phase projectpb.Restore_Phase) error {
	if _, err := s.api().Advance(ctx, &workspacepb.AdvanceRequest{Phase: phase}); err != nil {
		return err
	}
	return s.load(ctx)
}

func (s *recoveryStage) run(ctx context.Context) error {
	if err := s.load(ctx); err != nil {
		return err
	}
	if s.phase() == projectpb.Restore_PHASE_DONE {
		s.Printf("nothing is left to restore\n")
		return nil
	}
	err := s.Stage("images", "", func() (_ string, err error) {
		s.images, err = restoreImages(ctx, s.operation, s.work.GetCheckpoint())
		return amount.Count(len(s.images), "image"), err
	})
	if err != nil {
		return err
	}
	if s.phase() == projectpb.Restore_PHASE_DEPLOYING {
		s.Printf("the data was restored earlier, and stays as it is\n")
	} else if err := s.restoreData(ctx); err != nil {
		return err
	}
	if err := s.deploy(ctx); err != nil {
		return err
	}
	return s.advance(ctx, projectpb.Restore_PHASE_DONE)
}

// restoreData reads all backups while the apps run. Only then does it stop the apps, and exchange their data.
func (s *recoveryStage) restoreData(ctx context.Context) error {
	workspace := workspaceStage{s.operation}
	if err := s.checkReachesApps(ctx); err != nil {
		return err
	}
	if err := s.checkAppsReturn(ctx); err != nil {
		return err
	}
	if s.IsDisposable() {
		if err := s.Stage("copy settings", "", func() (string, error) { return workspace.copySettings(ctx) }); err != nil {
			return err
		}
	}
	if err := leftoverStage(workspace).removeStrays(ctx); err != nil {
		return err
	}
	data := newRecoveryData(s)
	if err := data.fetch(ctx); err != nil {
		data.discard(ctx)
		if s.phase() == projectpb.Restore_PHASE_FETCHING {
			return fmt.Errorf("%w; the workspace keeps its apps and its data", err)
		}
		return err
	}
	if err := s.advance(ctx, projectpb.Restore_PHASE_INCOMPLETE); err != nil {
		return err
	}
	if err := workspace.awaitBackups(ctx); err != nil {
		return err
	}
	if err := workspace.destroyApps(ctx); err != nil {
		return err
	}
	if err := data.install(ctx); err != nil {
		return err
	}
	return s.advance(ctx, projectpb.Restore_PHASE_DEPLOYING)
}

// checkReachesApps refuses to replace the data of an app that this runner cannot stop.
func (s *recoveryStage) checkReachesApps(ctx context.Context) error {
	list, err := s.listDeployments(ctx, s.AppRef(""))
	for _, d := range list {
		if !s.deployment(d).isHere() {
			return errs.New(errs.Conflict, `v%d of %s is on %s, where this job cannot stop it: `+
				`add -remote -host=%[3]s, or run "waypoint destroy -app=%[2]s" first`,
				d.GetSequence(), d.GetApp().GetApp(), d.GetHost())
		}
	}
	return err
}

// checkAppsReturn refuses to replace a workspace by a backup whose apps lack their recipes or their images.
func (s *recoveryStage) checkAppsReturn(ctx context.Context) error {
	if s.phase() != projectpb.Restore_PHASE_FETCHING {
		return nil
	}
	recipes, missing := openRecipes(ctx, s.operation, s.work.GetCheckpoint())
	for _, app := range slices.Sorted(maps.Keys(recipes)) {
		r := recipes[app]
		if r.GetTask() || s.images[r.GetImage()] != "" {
			continue
		}
		name, err := fetchUnsavedImage(ctx, s.operation, r.Recipe)
		if err != nil {
			missing = errors.Join(missing, fmt.Errorf("the image of %s is not in the backup, and cannot be read: %w", app, err))
			continue
		}
		s.images[r.GetImage()] = name
	}
	if missing == nil || s.Spec.GetCheckpoint().GetAllowMissingApps() {
		return nil
	}
	return errs.New(errs.Conflict, "nothing was changed, because not all apps would come back: "+
		"choose another backup, or add -allow-missing-apps and deploy them afterward\n%v", missing)
}

// deploy starts the apps that do not serve yet, except those whose volumes are lacking.
func (s *recoveryStage) deploy(ctx context.Context) error {
	c, restore := s.work.GetCheckpoint(), s.work.GetRestore()
	recipes, err := listRecipes(ctx, s.operation, c)
	if err != nil {
		return err
	}
	isLacking := func(volume string) bool { return slices.Contains(restore.GetLackingVolumes(), volume) }
	if s.Spec.TestsRestore() { // The status of the backups names these apps as left out.
		c.Apps = slices.DeleteFunc(c.Apps, func(app *checkpointpb.App) bool { return !app.GetHasRecipe() })
	}
	wanted := len(c.GetApps())
	c.Apps = slices.DeleteFunc(c.Apps, func(app *checkpointpb.App) bool {
		return slices.ContainsFunc(recipes, func(r *recipepb.Recipe) bool {
			return r.GetId() == app.GetDeploymentId() && slices.ContainsFunc(r.GetVolumes(), isLacking)
		})
	})
	var held error
	if len(c.GetApps()) < wanted {
		held = errs.New(errs.Conflict, "%s", restore.Advice(c.GetProject()))
	}
	if err := s.destroyUnreleased(ctx, c.GetApps()); err != nil {
		return err
	}
	return errors.Join(held, deployRecipes(ctx, s.operation, c, s.images))
}

// destroyUnreleased destroys what an interrupted job has deployed of apps that do not serve.
func (s *recoveryStage) destroyUnreleased(ctx context.Context, apps []*checkpointpb.App) error {
	list, err := s.listDeployments(ctx, s.AppRef(""))
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(d *deploymentpb.Deployment) bool {
		return !slices.ContainsFunc(apps, func(app *checkpointpb.App) bool { return app.GetName() == d.GetApp().GetApp() })
	})
	_, err = destroyStage{s.operation}.destroyAll(ctx, list)
	return err
}
