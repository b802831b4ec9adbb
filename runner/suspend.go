package runner

import (
	"context"
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/plugin"
)

// suspender returns the platform of a deployment if that stops instances which do not serve,
// otherwise nil.
func suspender(o *operation, d *deploymentpb.Deployment) plugin.Suspender {
	platform, err := o.config.Plugins.Platform(d.GetPlugin())
	if err != nil {
		return nil // this runner is older than the one that has deployed it
	}
	found, _ := platform.(plugin.Suspender)
	return found
}

// suspend stops the instances of the deployment that has served until the release of d. A
// failure does not fail the release.
func suspend(ctx context.Context, o *operation, h history, d *deploymentpb.Deployment) {
	last := h.serving()
	if last == nil || last.GetDeploymentId() == d.GetId() {
		return
	}
	answer, err := o.deployments.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: last.GetDeploymentId()})
	old := answer.GetDeployment()
	if err == nil {
		platform := suspender(o, old)
		if platform == nil || !o.here(old) || old.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
			return
		}
		drain(ctx, o, old)
		err = platform.Suspend(ctx, &plugin.SuspendRequest{Deployment: *deploymentOf(o, old), Output: o.attempt})
	}
	if err != nil {
		o.printf("v%d keeps running: %v\n", last.GetDeploymentSequence(), err)
	}
}

// prepare waits until a deployment can be released. If it has served before, its instances may
// have to be started. If they do not become ready, the serving deployment gets back what they
// have taken from it, such as a volume.
func prepare(ctx context.Context, o *operation, h history, d *deploymentpb.Deployment) error {
	if h.of(d.GetId()) == nil || h.serving().GetDeploymentId() == d.GetId() || suspender(o, d) == nil {
		return checkServing(ctx, o, d)
	}
	err := restoreOne(ctx, o, d)
	if err == nil {
		if _, err = awaitReady(ctx, o, d, connectLimit+d.GetService().StartLimit()); err == nil {
			err = checkServing(ctx, o, d)
		}
	}
	if err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	serving, serr := o.deployments.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: h.serving().GetDeploymentId()})
	if serr != nil {
		return fmt.Errorf("%w; find the serving deployment: %w", err, serr)
	}
	startAgain(ctx, o, serving.GetDeployment())
	return err
}

// startAgain starts the instances of the serving deployment that were stopped for another one.
func startAgain(ctx context.Context, o *operation, serving *deploymentpb.Deployment) {
	if err := restoreOne(ctx, o, serving); err != nil {
		o.printf("v%d does not run: %v\n", serving.GetSequence(), err)
		return
	}
	o.printf("v%d runs again\n", serving.GetSequence())
}
