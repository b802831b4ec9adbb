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
	"waypoint/internal/task"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/projectfile"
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

// hasMade reports whether a deployment is one of the update's new versions. The update may be nil.
func (u *atomicUpdate) hasMade(d *deploymentpb.Deployment) bool {
	return u != nil && d.GetFence().GetJobId() == u.id
}

// shouldRun reports whether a serving deployment is to have instances when the hold ends.
func (u *atomicUpdate) shouldRun(d *deploymentpb.Deployment) bool {
	_, isRetired := u.retired.Load(d.GetId())
	return !isRetired && !d.IsOver()
}

// together calls a function for all deployments of a list at the same time. The call for one begins when those for the
// earlier ones that it follows have returned. Its error does not keep back the others.
func together(list []*deploymentpb.Deployment, follows func(d, earlier *deploymentpb.Deployment) bool, call func(int) error) error {
	failures := make([]error, len(list))
	returned := make([]chan struct{}, len(list))
	var calls task.WaitGroup
	for i, d := range list {
		returned[i] = make(chan struct{})
		calls.Go(func() {
			defer close(returned[i])
			for j, earlier := range list[:i] {
				if follows(d, earlier) {
					<-returned[j]
				}
			}
			failures[i] = task.Protect(func() error { return call(i) })
		})
	}
	calls.Wait()
	return errors.Join(failures...)
}

func uses(d, other *deploymentpb.Deployment) bool {
	return slices.Contains(d.GetUses(), other.GetApp().GetApp())
}

// stopApps stops all deployments of the workspace together, but each before those that it uses.
func stopApps(ctx context.Context, o *operation) (string, error) {
	list, err := o.listDeployments(ctx, o.AppRef(""))
	if err != nil {
		return "", err
	}
	list = inStartOrder(list)
	slices.Reverse(list)
	isUsedBy := func(d, other *deploymentpb.Deployment) bool { return uses(other, d) }
	err = together(list, isUsedBy, func(i int) error {
		d := o.deployment(list[i])
		if err := stopHeld(ctx, d); err != nil && !d.lostWithSwarm(ctx, err) {
			return fmt.Errorf("v%d of %s: %w", d.row.GetSequence(), d.row.GetApp().GetApp(), err)
		}
		return nil
	})
	if err != nil {
		return "", err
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

// resumeUsed starts the stopped apps that an app uses, directly or not, and waits for them. It leaves those of its
// start group to that group, unless the app gets no second chance and the job only resumes them.
func resumeUsed(ctx context.Context, p appPipeline) error {
	if p.attempt.update == nil {
		return nil
	}
	serving, err := servingDeployments(ctx, p.operation)
	if err != nil {
		return err
	}
	startsByItself := func(d *deploymentpb.Deployment) bool {
		name := d.GetApp().GetApp()
		return p.member.group.members[name] != nil && !(p.onlyResumes(name) && needsUsedAtOnce(p.app))
	}
	others := slices.DeleteFunc(serving, startsByItself)
	names := p.project.Uses(p.app)
	for _, d := range slices.Backward(others) {
		if slices.Contains(names, d.GetApp().GetApp()) {
			names = append(names, d.GetUses()...)
		}
	}
	used := ofApps(others, names)
	if len(used) == 0 {
		return nil
	}
	p.member.endTurn()
	defer p.member.takeTurn()
	if err := resumeInOrder(ctx, p.operation, used); err != nil {
		return err
	}
	return awaitRunning(ctx, p.operation, used)
}

// needsUsedAtOnce reports whether an app fails for good if an app that it uses is still starting.
func needsUsedAtOnce(app *projectfile.App) bool {
	var body docker.Body
	isRestarted := app.Deploy.Use.Decode(&body, nil) == nil && body.Restart != "never"
	return app.Task || len(app.BeforeRelease) > 0 || !isRestarted
}

// resumeInOrder starts deployments together, but each after those that it uses, and when those are ready that it waits
// for. The list is in start order. It goes on after a failure.
func resumeInOrder(ctx context.Context, o *operation, list []*deploymentpb.Deployment) error {
	u := o.attempt.update
	return together(list, uses, func(i int) error {
		d := list[i]
		if u.hasMade(d) || !u.shouldRun(d) {
			return nil
		}
		if _, runs := u.started.LoadOrStore(d.GetId(), time.Now()); runs {
			return nil
		}
		own := *o
		if len(list) > 1 {
			labeled, flush := o.Labeled(d.GetApp().GetApp() + " | ")
			defer flush()
			own.Job = labeled
		}
		err := own.Stage("start", d.GetApp().GetApp(), func() (string, error) {
			if err := awaitRunning(ctx, &own, ofApps(list[:i], d.GetSleepSpec().GetAfter())); err != nil {
				own.Printf("Warning: %v\n", err)
			}
			defer u.noteStart(d)
			return describeDeployment(d), own.deployment(d).undoStop(ctx)
		})
		if errs.Is(err, errs.NotFound) {
			return nil // An app of which the platform has nothing left will never start, so a revert must not wait for it.
		}
		return err
	})
}

// noteStart records that the platform has started a deployment. The update may be nil.
func (u *atomicUpdate) noteStart(d *deploymentpb.Deployment) {
	if u != nil {
		u.started.Store(d.GetId(), time.Now())
	}
}

// startOf returns when the update has started a deployment. If it has not, or if the update is nil, the time is now.
func (u *atomicUpdate) startOf(d *deploymentpb.Deployment) time.Time {
	if u != nil {
		if at, runs := u.started.Load(d.GetId()); runs {
			return at.(time.Time)
		}
	}
	return time.Now()
}
