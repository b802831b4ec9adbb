package runner

import (
	"context"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/runner/job"
	"waypoint/runner/projectfile"
)

// proxyWait is how long a release waits for the apps that restart with it.
const proxyWait = 30 * time.Second

// awaitProxies is called after the release of d. It waits until the apps that have d's app in restart_with have been
// restarted, so that the job does not end while they lead nowhere. The cluster restarts them also if nobody waits,
// as after a job for one app, which cannot see the others.
func (d deployment) awaitProxies(ctx context.Context) {
	if d.suspender() == nil || !d.row.GetEntrypoint() || d.row.IsTask() {
		return // The old version keeps running, or the new version has no instance to move to.
	}
	list, err := d.deployments.ListDeployments(ctx, &deploymentpb.ListDeploymentsRequest{App: d.AppRef("")})
	if err != nil {
		return
	}
	for _, row := range list.GetDeployments() {
		runs := slices.Contains(list.GetServing(), row.GetId()) && row.GetInstances() > 0
		if !runs || d.asBackendOf(row) == nil {
			continue
		}
		proxy := d.deployment(row)
		name := row.GetApp().GetApp()
		d.Printf("%s restarts, so that it looks up %s again\n", name, d.row.GetApp().GetApp())
		watchers := []job.Watcher{proxy.watch, job.Every(failurePoll)}
		isDone := func() bool { return proxy.hasFollowed(ctx, d) || d.isOverNow(ctx) }
		if !job.WaitUntil(ctx, proxyWait, isDone, watchers...) {
			d.Printf("%s is not ready again yet: see \"waypoint status\"\n", name)
		}
	}
}

// isOverNow reports whether all instances have completed, which those of a Compose service may do at any time.
func (d deployment) isOverNow(ctx context.Context) bool {
	if !d.row.MayEnd() {
		return false
	}
	row, err := d.getDeployment(ctx, d.row.GetId())
	return err == nil && row.IsOver()
}

// asBackendOf returns what a proxy's deployment has recorded about d's app, or nil if that is not one of its backends.
func (d deployment) asBackendOf(proxy *deploymentpb.Deployment) *deploymentpb.Backend {
	for _, backend := range proxy.GetBackends() {
		if backend.GetApp() == d.row.GetApp().GetApp() {
			return backend
		}
	}
	return nil
}

// hasFollowed reports whether all connected instances of d have started since a backend took over, and are ready.
func (d deployment) hasFollowed(ctx context.Context, backend deployment) bool {
	row, err := d.getDeployment(ctx, d.row.GetId())
	if err != nil {
		return false
	}
	instances, err := d.instances(ctx, false)
	isBehind := func(i *deploymentpb.Instance) bool {
		if i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			return false
		}
		knowsBackend := backend.asBackendOf(row).GetDeploymentId() == backend.row.GetId()
		hasRestarted := !i.GetChildSince().AsTime().Before(row.GetBackendMovedAt().AsTime())
		return !knowsBackend || !hasRestarted || i.GetPhase() != deploymentpb.Phase_PHASE_READY
	}
	return err == nil && !slices.ContainsFunc(instances, isBehind)
}

// keepsAddresses reports whether another app would suffer if the app got new instances needlessly. That app either
// would be restarted, or depends on the app and may keep running with the old addresses, as apps with storage do.
func (s *deployStage) keepsAddresses(ctx context.Context) bool {
	isThisApp := func(d projectfile.Dependency) bool { return d.App == s.app.Name }
	for _, other := range s.project.Apps {
		if slices.Contains(other.RestartWith, s.app.Name) {
			return true
		}
		if other.Task || !slices.ContainsFunc(other.Dependencies, isThisApp) {
			continue
		}
		serving := (&deployStage{appPipeline: appPipeline{s.pipeline, other}}).serving(ctx)
		if serving.GetInstances() > 0 && len(serving.GetStorage().GetShared()) > 0 {
			return true
		}
	}
	return false
}
