package runner

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/plugin"
)

// releaseWait is how long a release waits for instances that are not ready.
const releaseWait = 10 * time.Second

// release releases the deployment with a plugin and records that, which directs
// the requests of the app's URLs to it.
func (d deployment) release(ctx context.Context, name string, releaser plugin.Releaser, req *plugin.ReleaseRequest) error {
	h, err := d.history(ctx, d.row.GetApp())
	if err != nil {
		return err
	}
	if err := d.prepare(ctx, h); err != nil {
		return err
	}
	created, err := d.deployments.CreateRelease(ctx, &deploymentpb.CreateReleaseRequest{
		App: d.row.GetApp(), Fence: d.fence, DeploymentId: d.row.GetId(), Plugin: name,
	})
	if err != nil {
		return fmt.Errorf("record the release: %w", err)
	}
	finish := &deploymentpb.FinishReleaseRequest{Id: created.GetRelease().GetId(), Fence: d.fence}
	req.Output = d.attempt
	released, err := releaser.Release(ctx, req)
	if err == nil {
		finish.Url, finish.Data = released.URL, released.Data
	}
	finish.Error = d.failure(err)
	recorded, cancel := recording(ctx)
	defer cancel()
	if _, ferr := d.deployments.FinishRelease(recorded, finish); ferr != nil && err == nil {
		return fmt.Errorf("record the release: %w", ferr)
	}
	if err == nil {
		d.suspendPrevious(ctx, h)
	}
	return err
}

// prepare waits until the deployment can be released. If it has served before, its instances may
// have to be started. If they do not become ready, the serving deployment gets back what they
// have taken from it, such as a volume.
func (d deployment) prepare(ctx context.Context, h history) error {
	if h.of(d.row.GetId()) == nil || h.serving().GetDeploymentId() == d.row.GetId() || d.suspender() == nil {
		return d.checkServing(ctx)
	}
	err := d.start(ctx)
	if err == nil {
		if _, err = d.awaitReady(ctx, connectLimit+d.row.GetService().StartLimit()); err == nil {
			err = d.checkServing(ctx)
		}
	}
	if err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	serving, serr := d.get(ctx, h.serving().GetDeploymentId())
	if serr != nil {
		return fmt.Errorf("%w; find the serving deployment: %w", err, serr)
	}
	d.deployment(serving).startAgain(ctx)
	return err
}

// checkServing returns an error if no instance of the deployment is ready, so that a release
// would only make requests fail.
func (d deployment) checkServing(ctx context.Context) error {
	ready, err := d.awaitReady(ctx, cmp.Or(d.config.releaseWait, releaseWait))
	switch {
	case err != nil || !d.row.GetEntrypoint() || ready >= int(d.row.GetInstances()):
		return err
	case ready == 0:
		return errs.New(errs.Conflict, "no instance of v%d is ready: see \"waypoint instance list -deployment=v%d\"", d.row.GetSequence(), d.row.GetSequence())
	}
	d.printf("%d of %d instances of v%d are ready\n", ready, d.row.GetInstances(), d.row.GetSequence())
	return nil
}

// suspendPrevious stops the instances of the deployment that has served until the release of d. A
// failure does not fail the release.
func (d deployment) suspendPrevious(ctx context.Context, h history) {
	last := h.serving()
	if last == nil || last.GetDeploymentId() == d.row.GetId() {
		return
	}
	row, err := d.get(ctx, last.GetDeploymentId())
	if err == nil {
		old := d.deployment(row)
		platform := old.suspender()
		if platform == nil || !old.here() || row.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
			return
		}
		old.drain(ctx)
		err = platform.Suspend(ctx, &plugin.SuspendRequest{Deployment: *old.describe(), Output: d.attempt})
	}
	if err != nil && !d.deployment(row).lostWithSwarm(ctx, err) {
		d.printf("v%d keeps running: %v\n", last.GetDeploymentSequence(), err)
	}
}
