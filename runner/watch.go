package runner

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/resume"
	"waypoint/internal/task"
	"waypoint/runner/job"
)

// instances returns the cluster's rows of the deployment's instances. With ended, it includes those that have ended.
func (d deployment) instances(ctx context.Context, ended bool) ([]*deploymentpb.Instance, error) {
	req := &deploymentpb.ListInstancesRequest{DeploymentId: d.row.GetId(), Ended: ended}
	answer, err := d.deployments.ListInstances(ctx, req)
	return answer.GetInstances(), err
}

// watch is the watcher for the cluster's rows of the deployment's instances.
func (d deployment) watch(ctx context.Context, changed chan<- struct{}) {
	api := deploymentpb.NewWatchServiceClient(d.Conn)
	retry := func(err error) bool { return !isPermanent(err) }
	policy := resume.Policy{MinPause: retryMin, MaxPause: time.Second, Retry: retry}
	_ = policy.Run(ctx, func(ctx context.Context, progress func()) error {
		stream, err := api.Watch(ctx, &deploymentpb.WatchRequest{DeploymentId: d.row.GetId()})
		for err == nil {
			_, err = stream.Recv()
			if err == nil {
				progress()
			}
			task.Wake(changed)
		}
		return err
	})
	// Nodes of release 0.1 do not let jobs watch.
	job.Every(readyPoll)(ctx, changed)
}

// awaitReady waits until all instances of a running deployment are ready, but no longer than the limit, and returns how
// many are ready. Without the entrypoint the cluster does not know the instances, so all of them count as ready.
// So do instances that complete.
func (d deployment) awaitReady(ctx context.Context, limit time.Duration) (ready int, err error) {
	wanted := int(d.row.GetInstances())
	if !d.row.GetEntrypoint() {
		return wanted, nil
	}
	isDecided := func() bool {
		var rows []*deploymentpb.Instance
		rows, err = d.instances(ctx, false)
		ready = countReady(fromRows(rows, map[string]bool{}))
		if err == nil && d.row.MayEnd() {
			var now *deploymentpb.Deployment
			now, err = d.getDeployment(ctx, d.row.GetId())
			ready += int(now.GetCompleted()) - int(d.row.GetCompleted())
		}
		return err != nil || ready >= wanted
	}
	// A node that is cut off from the others reports no change, so the rows are polled too.
	done := job.WaitUntil(ctx, limit, isDecided, d.watch, job.Every(failurePoll))
	switch {
	case err != nil:
		return 0, fmt.Errorf("list the instances of v%d: %w", d.row.GetSequence(), err)
	case !done && ctx.Err() != nil:
		return ready, errs.New(errs.Canceled, "wait for the instances of v%d: %w",
			d.row.GetSequence(), context.Cause(ctx))
	}
	return ready, nil
}
