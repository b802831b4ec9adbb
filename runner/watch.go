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

// instances returns the cluster's rows of the deployment's instances.
func (d deployment) instances(ctx context.Context, ended bool) ([]*deploymentpb.Instance, error) {
	answer, err := d.deployments.ListInstances(ctx, &deploymentpb.ListInstancesRequest{DeploymentId: d.row.GetId(), Ended: ended})
	return answer.GetInstances(), err
}

// watch notifies changed when these rows may have changed, until ctx ends.
func (d deployment) watch(ctx context.Context, changed chan<- struct{}) {
	api := deploymentpb.NewWatchServiceClient(d.config.Client.Conn())
	policy := resume.Policy{MinPause: retryMin, MaxPause: time.Second, Retry: func(err error) bool { return !permanent(err) }}
	_ = policy.Run(ctx, func(ctx context.Context, progress func()) error {
		stream, err := api.Watch(ctx, &deploymentpb.WatchRequest{DeploymentId: d.row.GetId()})
		for err == nil {
			if _, err = stream.Recv(); err == nil {
				progress()
			}
			notify(changed)
		}
		return err
	})
	poll(ctx, readyPoll, changed) // nodes of release 0.1 do not let jobs watch
}

// poll notifies changed at each interval until ctx ends.
func poll(ctx context.Context, interval time.Duration, changed chan<- struct{}) {
	for task.Sleep(ctx, interval) == nil {
		notify(changed)
	}
}

// A watcher notifies changed when there is a reason to look again, until ctx ends.
type watcher func(ctx context.Context, changed chan<- struct{})

// waitUntil calls done at once, after each change and at the time limit, until it returns true.
// It reports whether it has, before ctx ended.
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

// awaitReady waits until all instances of a running deployment are ready, but not longer
// than limit, and returns how many are. Without the entrypoint the cluster does not know.
func (d deployment) awaitReady(ctx context.Context, limit time.Duration) (ready int, err error) {
	wanted := int(d.row.GetInstances())
	if !d.row.GetEntrypoint() {
		return wanted, nil
	}
	// A node that is cut off from the others reports no change.
	recheck := func(ctx context.Context, changed chan<- struct{}) { poll(ctx, failurePoll, changed) }
	done := waitUntil(ctx, limit, []watcher{d.watch, recheck}, func() bool {
		var rows []*deploymentpb.Instance
		rows, err = d.instances(ctx, false)
		ready = countReady(fromRows(rows, map[string]bool{}))
		return err != nil || ready >= wanted
	})
	switch {
	case err != nil:
		return 0, fmt.Errorf("list the instances of v%d: %w", d.row.GetSequence(), err)
	case !done && ctx.Err() != nil:
		return ready, errs.New(errs.Canceled, "wait for the instances of v%d: %w", d.row.GetSequence(), context.Cause(ctx))
	}
	return ready, nil
}
