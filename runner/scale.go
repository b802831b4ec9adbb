package runner

import (
	"context"
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/plugin"
)

// scaleStage changes the number of instances of the job's deployment. It needs no project file.
type scaleStage struct{ *operation }

func (s scaleStage) run(ctx context.Context) error {
	return s.stage("scale", s.spec.GetApp(), func() (string, error) {
		if len(s.spec.GetDeploymentIds()) != 1 {
			return "", errs.New(errs.Invalid, "the job names %d deployments to scale, not one", len(s.spec.GetDeploymentIds()))
		}
		d, err := s.get(ctx, s.spec.GetDeploymentIds()[0])
		if err != nil {
			return "", err
		}
		platform, err := s.config.Plugins.Platform(d.GetPlugin())
		if err != nil {
			return "", err
		}
		scaler, ok := platform.(plugin.Scaler)
		switch {
		case !ok:
			return "", errs.New(errs.Unimplemented, "the platform %q cannot change the number of instances: change it in the project file and run \"waypoint up\"", d.GetPlugin())
		case !s.deployment(d).here():
			return "", errs.New(errs.Invalid, "v%d runs on host %s, not on %s", d.GetSequence(), d.GetHost(), s.config.Host)
		}
		n := s.spec.GetInstances()
		if err := s.checkSharing(ctx, platform, d); err != nil {
			return "", err
		}
		req := &plugin.ScaleRequest{Deployment: *s.deployment(d).describe(), Instances: int(n), ShareData: s.spec.GetShareData(), Output: s.attempt}
		if err := scaler.Scale(ctx, req); err != nil {
			return "", err
		}
		scaled, err := deploymentpb.NewInstanceServiceClient(s.config.Client.Conn()).Scale(ctx, &deploymentpb.ScaleRequest{
			DeploymentId: d.GetId(), Fence: s.fence, Instances: n,
		})
		if err != nil {
			return "", fmt.Errorf("record the number of instances: %w", err)
		}
		ready, err := s.deployment(scaled.GetDeployment()).awaitReady(ctx, connectLimit+d.GetService().StartLimit())
		if err == nil && ready < int(n) {
			err = errs.New(errs.Deadline, "%d of %d instances of v%d are ready: see \"waypoint instance list\" and \"waypoint logs\"", ready, n, d.GetSequence())
		}
		return deployed(scaled.GetDeployment()), err
	})
}

// checkSharing refuses to let more instances write to the same volumes than the user has said. If the deployment has a
// record of them, the cluster has refused such a job already.
func (s scaleStage) checkSharing(ctx context.Context, platform plugin.Platform, d *deploymentpb.Deployment) error {
	sharer, ok := platform.(plugin.Sharer)
	if d.GetStorage() != nil || !ok || s.spec.GetShareStorage() {
		return nil
	}
	shared, err := sharer.Shared(ctx, s.deployment(d).describe())
	if err != nil {
		return err
	}
	d.Storage = &deploymentpb.Storage{Shared: shared}
	if conflict := d.Conflict(s.spec.GetInstances()); conflict != "" {
		return errs.New(errs.Conflict, "%s: %s", conflict, deploymentpb.ShareRemedy)
	}
	return nil
}
