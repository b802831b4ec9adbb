package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
)

// This file stops and starts the apps of a held workspace. It needs no project file.

// stopLimit is how long instances may stay connected after their platform has stopped them.
const stopLimit = 30 * time.Second

// servingDeployments returns those of the job's workspace, in the order in which they start.
func servingDeployments(ctx context.Context, o *operation) ([]*deploymentpb.Deployment, error) {
	answer, err := o.deployments.Status(ctx, &deploymentpb.StatusRequest{App: o.AppRef("")})
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	var list []*deploymentpb.Deployment
	for _, app := range answer.GetApps() {
		if d := app.GetReleased(); d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
			list = append(list, d)
		}
	}
	return inStartOrder(list), nil
}

// inStartOrder puts each deployment after those of the apps that it uses, and otherwise the oldest first. Among apps
// that use each other, the one that waits for none to be ready comes first.
func inStartOrder(list []*deploymentpb.Deployment) (ordered []*deploymentpb.Deployment) {
	byID := func(a, b *deploymentpb.Deployment) int { return strings.Compare(a.GetId(), b.GetId()) }
	left := slices.SortedFunc(slices.Values(list), byID)
	for len(left) > 0 {
		at := slices.IndexFunc(left, func(d *deploymentpb.Deployment) bool { return len(ofApps(left, d.GetUses())) == 0 })
		if at < 0 {
			at = max(0, slices.IndexFunc(left, func(d *deploymentpb.Deployment) bool {
				return len(ofApps(left, d.GetSleepSpec().GetAfter())) == 0
			}))
		}
		ordered = append(ordered, left[at])
		left = slices.Delete(left, at, at+1)
	}
	return ordered
}

// ofApps returns the deployments of the apps with these names.
func ofApps(list []*deploymentpb.Deployment, names []string) []*deploymentpb.Deployment {
	isOther := func(d *deploymentpb.Deployment) bool { return !slices.Contains(names, d.GetApp().GetApp()) }
	return slices.DeleteFunc(slices.Clone(list), isOther)
}

// hasMade reports whether a deployment is one of the update's new versions.
func (u *atomicUpdate) hasMade(d *deploymentpb.Deployment) bool {
	return d.GetFence().GetJobId() == u.id
}

// shouldRun reports whether a serving deployment is to have instances when the hold ends.
func (u *atomicUpdate) shouldRun(d *deploymentpb.Deployment) bool {
	_, isRetired := u.retired.Load(d.GetId())
	return !isRetired && !d.IsOver()
}

// stopApps stops all deployments of the workspace, each before those that it uses.
func stopApps(ctx context.Context, o *operation) (string, error) {
	list, err := o.listDeployments(ctx, o.AppRef(""))
	if err != nil {
		return "", err
	}
	for _, row := range slices.Backward(inStartOrder(list)) {
		d := o.deployment(row)
		if err := stopHeld(ctx, d); err != nil && !d.lostWithSwarm(ctx, err) {
			return "", fmt.Errorf("v%d of %s: %w", row.GetSequence(), row.GetApp().GetApp(), err)
		}
	}
	return "no app runs", awaitDisconnected(ctx, o, list)
}

// awaitDisconnected waits until no instance of these deployments is connected. A swarm does not wait for the tasks on a
// machine that it takes for down, although they may still reach a database.
func awaitDisconnected(ctx context.Context, o *operation, list []*deploymentpb.Deployment) (err error) {
	areGone := func() bool {
		var answer *deploymentpb.ListInstancesResponse
		answer, err = o.deployments.ListInstances(ctx, &deploymentpb.ListInstancesRequest{App: o.AppRef("")})
		for _, i := range answer.GetInstances() {
			if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED && containsID(list, i.GetDeploymentId()) {
				err = errs.New(errs.Conflict, `instance %s of %s still runs: find it with "waypoint instance list", and stop it`,
					shortID(i.GetId()), i.GetApp().GetApp())
			}
		}
		return err == nil
	}
	job.WaitUntil(ctx, stopLimit, areGone, job.Every(readyPoll))
	return err
}

func stopHeld(ctx context.Context, d deployment) error {
	hasSucceeded := d.row.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
	if d.attempt.update.hasMade(d.row) && !hasSucceeded {
		return d.destroy(ctx) // Only this copes with a deployment that was interrupted.
	}
	if d.suspender() == nil || !d.isHere() {
		return nil // It does not serve, or checkRevertible would have refused the update.
	}
	return d.suspender().Suspend(ctx, &plugin.SuspendRequest{Deployment: *d.describe(), AtOnce: true, Output: io.Discard})
}

// resumeApps starts the serving deployments that are still stopped.
func resumeApps(ctx context.Context, o *operation) error {
	serving, err := servingDeployments(ctx, o)
	if err != nil {
		return err
	}
	return resumeInOrder(ctx, o, serving)
}

// resumeUsed starts the stopped apps that an app uses, directly or not, and that its start group does not have.
func resumeUsed(ctx context.Context, p appPipeline) error {
	if p.attempt.update == nil {
		return nil
	}
	serving, err := servingDeployments(ctx, p.operation)
	if err != nil {
		return err
	}
	isInGroup := func(d *deploymentpb.Deployment) bool { return p.member.group.members[d.GetApp().GetApp()] != nil }
	others := slices.DeleteFunc(serving, isInGroup)
	names := p.project.Uses(p.app)
	for _, d := range slices.Backward(others) {
		if slices.Contains(names, d.GetApp().GetApp()) {
			names = append(names, d.GetUses()...)
		}
	}
	used := ofApps(others, names)
	if err := resumeInOrder(ctx, p.operation, used); err != nil {
		return err
	}
	return awaitRunning(ctx, p.operation, used)
}

// resumeInOrder starts deployments, each when those are ready that it waits for. It goes on after a failure.
func resumeInOrder(ctx context.Context, o *operation, list []*deploymentpb.Deployment) error {
	u := o.attempt.update
	var failures []error
	for i, d := range list {
		if u.hasMade(d) || !u.shouldRun(d) {
			continue
		}
		if _, runs := u.started.LoadOrStore(d.GetId(), true); runs {
			continue
		}
		err := o.Stage("start", d.GetApp().GetApp(), func() (string, error) {
			if err := awaitRunning(ctx, o, ofApps(list[:i], d.GetSleepSpec().GetAfter())); err != nil {
				o.Printf("Warning: %v\n", err)
			}
			return describeDeployment(d), o.deployment(d).undoStop(ctx)
		})
		// An app of which the platform has nothing left will never start, so a revert must not wait for it.
		if !errs.Is(err, errs.NotFound) {
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}
