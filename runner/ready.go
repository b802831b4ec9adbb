package runner

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Platforms cannot be watched, so they are polled.
const (
	// readyPoll is the interval if only the platform knows whether instances are ready.
	readyPoll = 200 * time.Millisecond
	// failurePoll is the interval if the platform is asked only for instances that fail before they reach the cluster.
	failurePoll = time.Second
)

// connectLimit is how long instances may take to connect to the cluster. Afterward each has its own time to start.
const connectLimit = 30 * time.Second

// readiness waits for the instances of a new deployment.
type readiness struct {
	deployment *deploymentpb.Deployment
	// rows returns the cluster's rows of the instances, including those that have ended.
	rows func(context.Context) ([]*deploymentpb.Instance, error)
	// status asks the platform about the instances. It is nil if the platform does not report their status.
	status   func(context.Context) ([]plugin.InstanceStatus, error)
	watchers []watcher
	printf   func(format string, args ...any)
	limit    time.Duration

	shown    map[string]string // the state that was printed last, by the instance's name
	wasReady map[string]bool   // the IDs of the instances that have been ready
	ignored  map[string]bool   // the IDs of the instances of an earlier attempt
}

func (d deployment) readiness(platform plugin.Platform) *readiness {
	r := &readiness{
		deployment: d.row,
		rows:       func(ctx context.Context) ([]*deploymentpb.Instance, error) { return d.instances(ctx, true) },
		printf:     d.printf,
		limit:      d.startLimit(),
		shown:      map[string]string{},
		wasReady:   map[string]bool{},
		ignored:    map[string]bool{},
	}
	interval := readyPoll
	if d.row.GetEntrypoint() {
		r.watchers = append(r.watchers, d.watch)
		interval = failurePoll
	}
	if reporter, ok := platform.(plugin.StatusReporter); ok {
		r.status = func(ctx context.Context) ([]plugin.InstanceStatus, error) {
			return reporter.Status(ctx, d.describe())
		}
		r.watchers = append(r.watchers, pollEvery(interval))
	}
	return r
}

// await waits until all instances are ready, and prints how each of them changes. If the
// deployment fails, it also returns the instances that are the reason.
func (r *readiness) await(ctx context.Context) (failed []instance, err error) {
	if !r.deployment.GetEntrypoint() && r.status == nil {
		if r.deployment.GetInstances() > 0 {
			r.printf("not checked: the platform does not report whether its instances are ready\n")
		}
		return nil, nil
	}
	var instances []instance
	var lookErr error
	decided := waitUntil(ctx, r.limit, r.watchers, func() bool {
		instances, lookErr = r.look(ctx)
		if lookErr != nil {
			return false // The next look may succeed. It comes at the latest with a heartbeat of the watch.
		}
		r.show(instances)
		failed = slices.DeleteFunc(slices.Clone(instances), func(i instance) bool { return i.failure == "" })
		return len(failed) > 0 || countReady(instances) >= int(r.deployment.GetInstances())
	})
	switch {
	case len(failed) > 0:
		return failed, errs.New(errs.Conflict, "%s", failureText(failed))
	case decided:
		return nil, nil
	case ctx.Err() != nil:
		return nil, errs.New(errs.Canceled, "wait for the instances: %w", context.Cause(ctx))
	case lookErr != nil:
		return nil, fmt.Errorf("check the instances: %w", lookErr)
	}
	return r.explainTimeout(ctx, instances)
}

// look returns the instances that the cluster knows, and the instances that have failed before they reached the
// cluster. Without the entrypoint, it returns what the platform knows.
func (r *readiness) look(ctx context.Context) ([]instance, error) {
	var instances []instance
	if r.deployment.GetEntrypoint() {
		rows, err := r.rows(ctx)
		if err != nil {
			return nil, err
		}
		rows = slices.DeleteFunc(rows, func(row *deploymentpb.Instance) bool { return r.ignored[row.GetId()] })
		instances = fromRows(rows, r.wasReady)
	}
	hasFailure := slices.ContainsFunc(instances, func(i instance) bool { return i.failure != "" })
	if r.status == nil || hasFailure {
		return instances, nil
	}
	list, err := r.status(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range list {
		if !r.deployment.GetEntrypoint() || s.State == plugin.InstanceFailed {
			instances = append(instances, fromPlatform(s))
		}
	}
	return instances, nil
}

// show prints the instances whose state has changed.
func (r *readiness) show(instances []instance) {
	for _, i := range instances {
		if r.shown[i.name] != i.state {
			r.shown[i.name] = i.state
			r.printf("%s: %s\n", i.name, i.state)
		}
	}
}

// explainTimeout returns the error for instances that have not become ready in time, and the instances to show.
func (r *readiness) explainTimeout(ctx context.Context, instances []instance) ([]instance, error) {
	wanted := int(r.deployment.GetInstances())
	if len(instances) < wanted {
		return instances, errs.New(errs.Deadline, "%d of %d instances connected to the cluster within %s; %s",
			len(instances), wanted, r.limit, r.obstacle(ctx))
	}
	waiting := slices.DeleteFunc(instances, func(i instance) bool { return i.ready })
	return waiting, errs.New(errs.Deadline, "%d of %d instances are ready after %s; %s: %s",
		wanted-len(waiting), wanted, r.limit, waiting[0].name, waiting[0].state)
}

// obstacle says why instances have not connected, as far as their platform knows.
func (r *readiness) obstacle(ctx context.Context) string {
	if r.status != nil {
		list, err := r.status(ctx)
		for _, s := range list {
			if err == nil && s.State == plugin.InstanceStarting && s.Reason != "" {
				return s.Name + ": " + s.Reason
			}
		}
	}
	return "check that their machine can reach the servers"
}

func countReady(instances []instance) int {
	n := 0
	for _, i := range instances {
		if i.ready {
			n++
		}
	}
	return n
}

// failureText describes the first failure and counts the others.
func failureText(failed []instance) string {
	text := failed[0].name + " " + failed[0].failure
	if n := len(failed) - 1; n > 0 {
		text += fmt.Sprintf(" (and %d more)", n)
	}
	return strings.TrimSpace(text)
}
