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

const (
	// Platforms have no watches. They are asked often if only they know whether instances are ready,
	// and otherwise now and then for those that fail before they reach the cluster.
	readyPoll   = 200 * time.Millisecond
	failurePoll = time.Second
	// connectLimit is how long the instances may take to connect to the cluster. Then each
	// has its own time to start.
	connectLimit = 30 * time.Second
)

// readiness waits for the instances of a new deployment.
type readiness struct {
	deployment *deploymentpb.Deployment
	rows       func(context.Context) ([]*deploymentpb.Instance, error)
	status     func(context.Context) ([]plugin.InstanceStatus, error) // nil: the platform does not report it
	watchers   []watcher
	printf     func(format string, args ...any)
	limit      time.Duration

	shown   map[string]string // by instance: the state that was printed last
	ready   map[string]bool   // instances that have been ready
	ignored map[string]bool   // instances of an earlier attempt
}

func (d deployment) readiness(platform plugin.Platform) *readiness {
	r := &readiness{
		deployment: d.row, printf: d.printf, limit: connectLimit + d.row.GetService().StartLimit(),
		shown: map[string]string{}, ready: map[string]bool{}, ignored: map[string]bool{},
		rows: func(ctx context.Context) ([]*deploymentpb.Instance, error) { return d.instances(ctx, true) },
	}
	interval := readyPoll
	if d.row.GetEntrypoint() {
		r.watchers, interval = []watcher{d.watch}, failurePoll
	}
	if reporter, ok := platform.(plugin.StatusReporter); ok {
		r.status = func(ctx context.Context) ([]plugin.InstanceStatus, error) { return reporter.Status(ctx, d.describe()) }
		r.watchers = append(r.watchers, func(ctx context.Context, changed chan<- struct{}) { poll(ctx, interval, changed) })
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
	decided := waitUntil(ctx, r.limit, r.watchers, func() bool {
		if instances, err = r.look(ctx); err != nil {
			return false // the next look may succeed, at the latest after a heartbeat of the watch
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
	}
	return r.late(ctx, instances, err)
}

// look returns the instances as the cluster knows them, and those that have failed before
// they reached it. Without the entrypoint, only the platform knows them.
func (r *readiness) look(ctx context.Context) ([]instance, error) {
	var instances []instance
	if r.deployment.GetEntrypoint() {
		rows, err := r.rows(ctx)
		if err != nil {
			return nil, err
		}
		instances = fromRows(slices.DeleteFunc(rows, func(row *deploymentpb.Instance) bool { return r.ignored[row.GetId()] }), r.ready)
	}
	if r.status == nil || slices.ContainsFunc(instances, func(i instance) bool { return i.failure != "" }) {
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

// late returns the error when time has run out. err is that of the last look.
func (r *readiness) late(ctx context.Context, instances []instance, err error) ([]instance, error) {
	if err != nil {
		return nil, fmt.Errorf("check the instances: %w", err)
	}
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
