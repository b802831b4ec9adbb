package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/runnerpb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/protocol"
	"waypoint/runner/data"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
)

// undoWait is how long a failed job waits for the instances that it has started again.
const undoWait = 30 * time.Second

// deployment acts on the instances of a recorded deployment, for any stage.
type deployment struct {
	*operation
	row *deploymentpb.Deployment
}

func (o *operation) deployment(row *deploymentpb.Deployment) deployment { return deployment{o, row} }

// describe identifies the deployment to its platform.
func (d deployment) describe() *plugin.Deployment {
	return &plugin.Deployment{
		App:      d.AppOf(d.row.GetApp()),
		ID:       d.row.GetId(),
		Sequence: d.row.GetSequence(),
		Data:     d.row.GetData(),
		Copies:   data.Copies(d.Job, d.row.GetApp()),
		Spare:    spareMachine(d.config),
	}
}

// startLimit returns how long the instances of the deployment may take to connect and to become ready.
func (d deployment) startLimit() time.Duration { return connectLimit + d.row.GetService().StartLimit() }

// isHere reports whether this machine can act on the deployment.
func (d deployment) isHere() bool {
	return d.row.GetHost() == "" || d.row.GetHost() == d.Host
}

// suspender returns the deployment's platform if that platform stops the instances which do not serve. Otherwise it
// returns nil.
func (d deployment) suspender() plugin.Suspender {
	platform, err := d.config.Plugins.Platform(d.row.GetPlugin())
	if err != nil {
		return nil // This runner is older than the runner that has made the deployment.
	}
	found, _ := platform.(plugin.Suspender)
	return found
}

// start starts the missing instances of the deployment on this host.
func (d deployment) start(ctx context.Context) error {
	if err := d.checkAllowed(); err != nil {
		return err
	}

	runs := &runsStage{operation: d.operation, app: d.row.GetApp().GetApp()}
	defer runs.end()
	return d.restore(ctx, &plugin.RestoreRequest{ShareData: d.Spec.GetShareData(), BeforeStop: runs.beforeStop})
}

// undoStop starts the instances of the serving deployment, which may have been stopped for another deployment.
func (d deployment) undoStop(ctx context.Context) error {
	return d.restore(ctx, &plugin.RestoreRequest{Undo: true})
}

// restore completes a request and passes it to the platform. It does nothing for a deployment that has done its work.
func (d deployment) restore(ctx context.Context, req *plugin.RestoreRequest) error {
	if d.row.IsOver() {
		return nil
	}
	platform, err := d.config.Plugins.Platform(d.row.GetPlugin())
	if err != nil {
		return err
	}
	restorer, ok := platform.(plugin.Restorer)
	if !ok || !d.isHere() {
		return errs.New(errs.Invalid, "the instances of v%d cannot be started on this host: use a runner on host %s",
			d.row.GetSequence(), d.row.GetHost())
	}
	req.Deployment = *d.describe()
	req.Output = d.Output()
	req.ServerAddrs = d.attempt.runner.serverAddrs()
	if err := restorer.Restore(ctx, req); err != nil {
		return fmt.Errorf("start the instances of v%d: %w", d.row.GetSequence(), err)
	}
	return nil
}

// startAgain is undoStop for callers that only tell the user about the result. It waits for the instances, because the
// failed deployment may have changed the data so that they no longer start.
func (d deployment) startAgain(ctx context.Context) {
	if d.row.IsOver() {
		return
	}
	if err := d.undoStop(ctx); err != nil {
		d.Printf("v%d does not run: %v\n", d.row.GetSequence(), err)
		return
	}
	version := d.row.GetSequence()
	limit := cmp.Or(d.config.undoWait, undoWait)
	ready, err := d.awaitReady(ctx, limit)
	switch {
	case err != nil:
		d.Printf("v%d was started again: %v\n", version, err)
	case ready < int(d.row.GetInstances()):
		d.Printf("v%d was started again, but %d of %d instances are ready after %s: see \"waypoint status\"\n",
			version, ready, d.row.GetInstances(), limit)
	default:
		d.Printf("v%d runs again\n", version)
	}
}

// awaitWork waits until the deployment's instances have no scheduled runs and no requests, before they are stopped.
func (d deployment) awaitWork(ctx context.Context) error {
	runs := &runsStage{operation: d.operation, app: d.row.GetApp().GetApp(), version: d.row.GetSequence()}
	mayHaveRuns := len(d.row.GetSchedules()) > 0 && d.row.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
	if mayHaveRuns && waitsForRuns(d.operation) {
		if err := runs.await(ctx); err != nil {
			return err
		}
		runs.end()
	}

	d.awaitRequests(ctx)
	if mayHaveRuns {
		runs.warn(ctx)
	}
	return nil
}

// awaitRequests waits until the deployment's instances have no more requests from the URL service. It does not wait for
// a serving deployment, which gets new requests all the time.
func (d deployment) awaitRequests(ctx context.Context) {
	getsNoWork := d.row.GetService().GetWorker() && len(d.row.GetSchedules()) == 0 && len(d.row.GetPorts()) == 0
	if !d.row.GetEntrypoint() || getsNoWork {
		return
	}
	api := hostnamepb.NewHostnameServiceClient(d.Conn)
	req := &hostnamepb.DrainRequest{DeploymentId: d.row.GetId()}
	answer, err := api.Drain(ctx, req, client.Waits(protocol.DrainTimeout))
	switch {
	case errs.Is(err, errs.Conflict):
		// The deployment serves.
	case err != nil:
		d.Printf("v%d: cannot wait for its requests to end: %v\n", d.row.GetSequence(), err)
	case answer.GetRequests() > 0:
		d.Printf("v%d: %d requests have not ended within %s\n",
			d.row.GetSequence(), answer.GetRequests(), protocol.DrainTimeout)
	}
}

// lostWithSwarm reports whether a platform's error means that nothing is left of the deployment. Nothing is left if the
// cluster now has another swarm than the deployment had, as after a restore on new machines, and none of the
// deployment's instances is connected.
func (d deployment) lostWithSwarm(ctx context.Context, err error) bool {
	other, ok := errors.AsType[*plugin.OtherSwarmError](err)
	if !ok || other.Here == "" {
		return false
	}
	runners := runnerpb.NewRunnerServiceClient(d.Conn)
	recorded, err := runners.GetSwarm(ctx, &runnerpb.GetSwarmRequest{})
	if err != nil || recorded.GetSwarm().GetId() != other.Here {
		return false
	}
	req := &deploymentpb.ListInstancesRequest{App: d.row.GetApp(), DeploymentId: d.row.GetId()}
	answer, err := d.deployments.ListInstances(ctx, req)
	if err != nil {
		return false
	}
	return !slices.ContainsFunc(answer.GetInstances(), func(i *deploymentpb.Instance) bool {
		return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	})
}

// callDestroy lets the platform remove the instances, while it does nothing else for the job.
func (d deployment) callDestroy(ctx context.Context, platform plugin.Platform) error {
	d.attempt.deploying.Lock()
	defer d.attempt.deploying.Unlock()
	return platform.Destroy(ctx, &plugin.DestroyRequest{Deployment: *d.describe(), Output: d.Output()})
}

// destroy removes the instances, and records that the deployment is destroyed.
func (d deployment) destroy(ctx context.Context) error {
	platform, err := d.config.Plugins.Platform(d.row.GetPlugin())
	if err != nil {
		return err
	}
	if err := d.awaitWork(ctx); err != nil {
		return err
	}
	err = d.callDestroy(ctx, platform)
	if d.lostWithSwarm(ctx, err) {
		d.Printf("v%d was a service of an earlier or another swarm; "+
			"if that still exists, remove it there with \"docker service rm\"\n", d.row.GetSequence())
	} else if err != nil {
		return err
	}
	recordCtx, cancel := job.RecordContext(ctx)
	defer cancel()
	req := &deploymentpb.DestroyDeploymentRequest{Id: d.row.GetId(), Fence: d.Fence}
	if _, err := d.deployments.DestroyDeployment(recordCtx, req); err != nil {
		return fmt.Errorf("record that it is destroyed: %w", err)
	}
	d.Printf("destroyed v%d of %s\n", d.row.GetSequence(), d.row.GetApp().GetApp())
	return nil
}
