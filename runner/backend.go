package runner

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/runner/job"
	"waypoint/runner/projectfile"
)

// proxyWait is how long a release waits for the apps that restart with it.
const proxyWait = 30 * time.Second

// proxy is a serving deployment that has an app in restart_with.
type proxy struct {
	row       *deploymentpb.Deployment
	instances []*deploymentpb.Instance // those that are connected
}

func isReady(i *deploymentpb.Instance) bool { return i.GetPhase() == deploymentpb.Phase_PHASE_READY }

// proxies returns the proxies that the cluster restarts after a release of d, by the names of their apps.
func (d deployment) proxies(ctx context.Context) (map[string]proxy, error) {
	if d.suspender() == nil || !d.row.GetEntrypoint() || d.row.IsTask() {
		return nil, nil // The old version keeps running, or the new version has no instance to move to.
	}
	request := &deploymentpb.ListDeploymentsRequest{App: d.AppRef(""), ProxiesOf: d.row.GetId()}
	list, err := d.deployments.ListDeployments(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("list the apps that restart with %s: %w", d.row.GetApp().GetApp(), err)
	}
	isAway := func(i *deploymentpb.Instance) bool {
		return i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	}
	found := map[string]proxy{}
	for _, row := range list.GetDeployments() {
		runs := slices.Contains(list.GetServing(), row.GetId()) && row.GetInstances() > 0
		if !runs || d.asBackendOf(row) == nil {
			continue
		}
		request := &deploymentpb.ListInstancesRequest{DeploymentId: row.GetId(), ProxiesOf: d.row.GetId()}
		answer, err := d.deployments.ListInstances(ctx, request)
		if err != nil {
			return nil, fmt.Errorf("list the instances of %s: %w", row.GetApp().GetApp(), err)
		}
		found[row.GetApp().GetApp()] = proxy{row, slices.DeleteFunc(answer.GetInstances(), isAway)}
	}
	return found, nil
}

// awaitProxies is called after the release of d, with the proxies as they were before. It waits until they have been
// restarted, so that the job does not end while they lead nowhere. The cluster restarts them also if nobody waits.
func (d deployment) awaitProxies(ctx context.Context, before map[string]proxy) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if len(before[name].instances) == 0 {
			continue // It is stopped, and looks the app up when it starts.
		}
		d.Printf("%s restarts, so that it looks up %s again\n", name, d.row.GetApp().GetApp())
		await := func(ctx context.Context, limit time.Duration) bool {
			isBack := func() bool { return d.isFollowedBy(ctx, name) || d.isOverNow(ctx) }
			return job.WaitUntil(ctx, limit, isBack, job.Backoff(readyPoll, failurePoll))
		}
		if await(ctx, cmp.Or(d.config.undoWait, proxyWait)) {
			continue
		}
		d.Printf("%s is not ready again yet\n", name)
		if !slices.ContainsFunc(before[name].instances, isReady) {
			continue // The release has not broken it.
		}
		// The job may still deploy a version of the proxy that fits.
		d.attempt.checkAtEnd(func(ctx context.Context) error {
			if await(ctx, cmp.Or(d.config.undoWait, d.deployment(before[name].row).startLimit())) {
				return nil
			}
			unwell := errUnwell(before[name].row, "is not ready again after that")
			return fmt.Errorf("v%d of %s is released, but %w", d.row.GetSequence(), d.row.GetApp().GetApp(), unwell)
		})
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

// isFollowedBy reports whether all connected instances of a proxy have started since d took over, and are ready.
func (d deployment) isFollowedBy(ctx context.Context, name string) bool {
	proxies, err := d.proxies(ctx)
	p, isProxy := proxies[name]
	if !isProxy {
		return err == nil
	}
	isBehind := func(i *deploymentpb.Instance) bool {
		return !isReady(i) || i.GetChildSince().AsTime().Before(p.row.GetBackendMovedAt().AsTime())
	}
	knowsBackend := d.asBackendOf(p.row).GetDeploymentId() == d.row.GetId()
	return knowsBackend && len(p.instances) > 0 && !slices.ContainsFunc(p.instances, isBehind)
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
