package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/runnerpb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/protocol"
	"waypoint/runner/plugin"
)

// deployment acts on the instances of a recorded deployment, for any stage.
type deployment struct {
	*operation
	row *deploymentpb.Deployment
}

func (o *operation) deployment(row *deploymentpb.Deployment) deployment { return deployment{o, row} }

// describe identifies the deployment to its platform.
func (d deployment) describe() *plugin.Deployment {
	return &plugin.Deployment{App: d.appOf(d.row.GetApp()), ID: d.row.GetId(), Sequence: d.row.GetSequence(), Data: d.row.GetData()}
}

// here reports whether this machine can act on the deployment.
func (d deployment) here() bool {
	return d.row.GetHost() == "" || d.row.GetHost() == d.config.Host
}

// suspender returns the platform of the deployment if that stops instances which do not serve,
// otherwise nil.
func (d deployment) suspender() plugin.Suspender {
	platform, err := d.config.Plugins.Platform(d.row.GetPlugin())
	if err != nil {
		return nil // this runner is older than the one that has deployed it
	}
	found, _ := platform.(plugin.Suspender)
	return found
}

// start starts the missing instances of the deployment on this host.
func (d deployment) start(ctx context.Context) error {
	return d.restore(ctx, &plugin.RestoreRequest{ShareData: d.spec.GetShareData()})
}

// undoStop is start for the serving deployment, whose instances may have been stopped for another one.
func (d deployment) undoStop(ctx context.Context) error {
	return d.restore(ctx, &plugin.RestoreRequest{Undo: true})
}

// restore completes a request and passes it to the platform.
func (d deployment) restore(ctx context.Context, req *plugin.RestoreRequest) error {
	platform, err := d.config.Plugins.Platform(d.row.GetPlugin())
	if err != nil {
		return err
	}
	restorer, ok := platform.(plugin.Restorer)
	if !ok || !d.here() {
		return errs.New(errs.Invalid, "the instances of v%d cannot be started on this host: use a runner on host %s", d.row.GetSequence(), d.row.GetHost())
	}
	req.Deployment, req.Output = *d.describe(), d.attempt
	if addrs := d.attempt.runner.servers.Load(); addrs != nil {
		req.ServerAddrs = *addrs
	}
	if err := restorer.Restore(ctx, req); err != nil {
		return fmt.Errorf("start the instances of v%d: %w", d.row.GetSequence(), err)
	}
	return nil
}

// startAgain starts the instances of the serving deployment that were stopped for another one.
func (d deployment) startAgain(ctx context.Context) {
	if err := d.undoStop(ctx); err != nil {
		d.printf("v%d does not run: %v\n", d.row.GetSequence(), err)
		return
	}
	d.printf("v%d runs again\n", d.row.GetSequence())
}

// drain waits until the URL service has no more requests at the instances of the deployment
// that is to be destroyed, and they have no scheduled runs. It does not wait for the one that
// serves, because that gets new ones all the time.
func (d deployment) drain(ctx context.Context) {
	if !d.row.GetEntrypoint() || d.row.GetService().GetWorker() && len(d.row.GetSchedules()) == 0 {
		return
	}
	defer d.warnOfRuns(ctx)
	api := hostnamepb.NewHostnameServiceClient(d.config.Client.Conn())
	answer, err := api.Drain(ctx, &hostnamepb.DrainRequest{DeploymentId: d.row.GetId()}, client.Waits(protocol.DrainTimeout))
	switch {
	case errs.Is(err, errs.Conflict): // it serves
	case err != nil:
		d.printf("v%d: cannot wait for its requests to end: %v\n", d.row.GetSequence(), err)
	case answer.GetRequests() > 0:
		d.printf("v%d: %d requests have not ended within %s\n", d.row.GetSequence(), answer.GetRequests(), protocol.DrainTimeout)
	}
}

// lostWithSwarm reports whether the error of a platform means that nothing is left of the deployment: the cluster has
// another swarm than the deployment had, as after a restore on new machines, and none of its instances is connected.
func (d deployment) lostWithSwarm(ctx context.Context, err error) bool {
	var other *plugin.OtherSwarmError
	if !errors.As(err, &other) || other.Here == "" {
		return false
	}
	recorded, err := runnerpb.NewRunnerServiceClient(d.config.Client.Conn()).GetSwarm(ctx, &runnerpb.GetSwarmRequest{})
	if err != nil || recorded.GetSwarm().GetId() != other.Here {
		return false
	}
	left, err := d.deployments.ListInstances(ctx, &deploymentpb.ListInstancesRequest{App: d.row.GetApp(), DeploymentId: d.row.GetId()})
	return err == nil && !slices.ContainsFunc(left.GetInstances(), func(i *deploymentpb.Instance) bool {
		return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	})
}

// destroy removes the instances and records that.
func (d deployment) destroy(ctx context.Context) error {
	platform, err := d.config.Plugins.Platform(d.row.GetPlugin())
	if err != nil {
		return err
	}
	d.drain(ctx)
	if err := platform.Destroy(ctx, &plugin.DestroyRequest{Deployment: *d.describe(), Output: d.attempt}); d.lostWithSwarm(ctx, err) {
		d.printf("v%d was a service of an earlier or another swarm; if that still exists, remove it there with \"docker service rm\"\n", d.row.GetSequence())
	} else if err != nil {
		return err
	}
	recorded, cancel := recording(ctx)
	defer cancel()
	_, err = d.deployments.DestroyDeployment(recorded, &deploymentpb.DestroyDeploymentRequest{Id: d.row.GetId(), Fence: d.fence})
	if err != nil {
		return fmt.Errorf("record that it is destroyed: %w", err)
	}
	d.printf("destroyed v%d of %s\n", d.row.GetSequence(), d.row.GetApp().GetApp())
	return nil
}
