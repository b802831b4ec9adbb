package runner

import (
	"context"
	"fmt"
	"sync"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/resume"
	"waypoint/internal/task"
)

// instances returns the cluster's rows of the deployment's instances. With ended, it includes those that have ended.
func (d deployment) instances(ctx context.Context, ended bool) ([]*deploymentpb.Instance, error) {
	req := &deploymentpb.ListInstancesRequest{DeploymentId: d.row.GetId(), Ended: ended}
	answer, err := d.deployments.ListInstances(ctx, req)
	return answer.GetInstances(), err
}

// watch is the watcher for the cluster's rows of the deployment's instances.
func (d deployment) watch(ctx context.Context, changed chan<- struct{}) {
	api := deploymentpb.NewWatchServiceClient(d.config.Client.Conn())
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
	pollEvery(readyPoll)(ctx, changed)
}

// pollEvery returns a watcher that notifies at each interval.
func pollEvery(interval time.Duration) watcher {
	return func(ctx context.Context, changed chan<- struct{}) {
		for task.Sleep(ctx, interval) == nil {
			task.Wake(changed)
		}
	}
}

// A watcher notifies changed when there is a reason to look again, until ctx ends.
type watcher func(ctx context.Context, changed chan<- struct{})

// waitUntil calls done at once, after each notification by a watcher, and at the time limit, until done returns true.
// It reports whether done has returned true before ctx ended.
func waitUntil(ctx context.Context, limit time.Duration, watchers []watcher, done func() bool) bool {
	if done() {
		return true
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	changed := make(chan struct{}, 1)
	for _, watch := range watchers {
		watching.Go(func() { watch(limited, changed) })
	}
	for {
		select {
		case <-limited.Done():
			return ctx.Err() == nil && done()
		case <-changed:
			if done() {
				return true
			}
		}
	}
}

// awaitReady waits until all instances of a running deployment are ready, but no longer than the limit, and returns how
// many are ready. Without the entrypoint the cluster does not know the instances, so all of them count as ready.
// So do instances that complete.
func (d deployment) awaitReady(ctx context.Context, limit time.Duration) (ready int, err error) {
	wanted := int(d.row.GetInstances())
	if !d.row.GetEntrypoint() {
		return wanted, nil
	}
	// A node that is cut off from the others reports no change, so the rows are polled too.
	done := waitUntil(ctx, limit, []watcher{d.watch, pollEvery(failurePoll)}, func() bool {
		var rows []*deploymentpb.Instance
		rows, err = d.instances(ctx, false)
		ready = countReady(fromRows(rows, map[string]bool{}))
		if err == nil && d.row.MayEnd() {
			var now *deploymentpb.Deployment
			now, err = d.getDeployment(ctx, d.row.GetId())
			ready += int(now.GetCompleted()) - int(d.row.GetCompleted())
		}
		return err != nil || ready >= wanted
	})
	switch {
	case err != nil:
		return 0, fmt.Errorf("list the instances of v%d: %w", d.row.GetSequence(), err)
	case !done && ctx.Err() != nil:
		return ready, errs.New(errs.Canceled, "wait for the instances of v%d: %w",
			d.row.GetSequence(), context.Cause(ctx))
	}
	return ready, nil
}
