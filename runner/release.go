package runner

import (
	"context"
	"fmt"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/config"
	"waypoint/errs"
	"waypoint/plugin"
)

// release directs the app's traffic to deployment and prunes old ones. If deployment is
// nil, it takes the one that the job selects, by default the latest that succeeded.
func (o *operation) release(ctx context.Context, app *config.App, deployment *deploymentpb.Deployment) error {
	err := o.stage("release", app.Name, func() (_ string, err error) {
		if deployment == nil {
			if deployment, err = o.findDeployment(ctx, app); err != nil {
				return "", err
			}
		}
		if err := o.hooks(ctx, app, app.Release, config.Before); err != nil {
			return "", err
		}
		releaser, body, err := findPlugin(app.Release, o.config.Plugins.Releaser)
		if err != nil {
			return "", err
		}
		if err := o.beforeRelease(ctx, app, deployment); err != nil {
			return "", err
		}
		req := &plugin.ReleaseRequest{Deployment: *deploymentOf(o, deployment), Body: body}
		req.App = o.app(app)
		if err := o.releaseDeployment(ctx, deployment, pluginName(app.Release), releaser, req); err != nil {
			return "", err
		}
		return fmt.Sprintf("v%d", deployment.GetSequence()), o.hooks(ctx, app, app.Release, config.After)
	})
	if err != nil {
		return err
	}
	return o.prune(ctx, app)
}

func (o *operation) findDeployment(ctx context.Context, app *config.App) (*deploymentpb.Deployment, error) {
	if wanted := o.spec.GetDeploymentIds(); len(wanted) > 0 {
		answer, err := o.deployments.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: wanted[0]})
		return answer.GetDeployment(), err
	}
	list, err := o.list(ctx, o.ref(app))
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
			return d, nil
		}
	}
	return nil, errs.New(errs.NotFound, "app %s has no successful deployment in workspace %s; create one with \"waypoint deploy\"",
		app.Name, o.project.Workspace)
}

// list returns the deployments that are not destroyed, newest first.
func (o *operation) list(ctx context.Context, ref *apppb.Ref) ([]*deploymentpb.Deployment, error) {
	answer, err := o.deployments.ListDeployments(ctx, &deploymentpb.ListDeploymentsRequest{App: ref})
	if err != nil {
		return nil, fmt.Errorf("list deployments: %w", err)
	}
	return answer.GetDeployments(), nil
}

// releaseDeployment releases a deployment with a plugin and records that, which directs
// the requests of the app's URLs to it.
func (o *operation) releaseDeployment(ctx context.Context, d *deploymentpb.Deployment, name string, releaser plugin.Releaser, req *plugin.ReleaseRequest) error {
	h, err := listHistory(ctx, o.deployments, d.GetApp())
	if err != nil {
		return err
	}
	if err := prepare(ctx, o, h, d); err != nil {
		return err
	}
	created, err := o.deployments.CreateRelease(ctx, &deploymentpb.CreateReleaseRequest{
		App: d.GetApp(), Fence: o.fence, DeploymentId: d.GetId(), Plugin: name,
	})
	if err != nil {
		return fmt.Errorf("record the release: %w", err)
	}
	finish := &deploymentpb.FinishReleaseRequest{Id: created.GetRelease().GetId(), Fence: o.fence}
	req.Output = o.attempt
	released, err := releaser.Release(ctx, req)
	if err == nil {
		finish.Url, finish.Data = released.URL, released.Data
	}
	finish.Error = o.failure(err)
	recorded, cancel := recording(ctx)
	defer cancel()
	if _, ferr := o.deployments.FinishRelease(recorded, finish); ferr != nil && err == nil {
		return fmt.Errorf("record the release: %w", ferr)
	}
	if err == nil {
		suspend(ctx, o, h, d)
	}
	return err
}

// prune destroys the deployments beyond the job's retention. A failure does not fail the
// job, because the release has succeeded and the next one prunes again.
func (o *operation) prune(ctx context.Context, app *config.App) error {
	if o.spec.GetPruneRetain() == 0 {
		return nil
	}
	old, err := o.surplus(ctx, o.ref(app))
	if err == nil && len(old) == 0 {
		return nil
	}
	err = o.stage("prune", app.Name, func() (string, error) {
		if err != nil {
			return "", err
		}
		return o.destroyAll(ctx, old)
	})
	if ctx.Err() != nil || errs.Is(err, errs.StaleAttempt) {
		return err
	}
	return nil
}

// surplus returns the deployments that the job's retention does not keep.
func (o *operation) surplus(ctx context.Context, ref *apppb.Ref) ([]*deploymentpb.Deployment, error) {
	list, err := o.list(ctx, ref)
	if err != nil {
		return nil, err
	}
	h, err := listHistory(ctx, o.deployments, ref)
	return h.surplus(list, int(o.spec.GetPruneRetain())), err
}
