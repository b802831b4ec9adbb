package fsm

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
)

// Some programs look up the name of another app only when they start. The state machine restarts them when that app
// has moved, because it sees every cause of a move, and most causes involve no runner.

// locateBackends returns where the backends of a new deployment are now.
func locateBackends(o *op, d *deploymentpb.Deployment) []*deploymentpb.Backend {
	var all []*deploymentpb.Backend
	for _, backend := range d.GetBackends() {
		ref := proto.CloneOf(d.GetApp())
		ref.App = backend.GetApp()
		all = append(all, locate(o, ref))
	}
	return all
}

// locate returns where the released version of an app takes requests.
func locate(o *op, ref *apppb.Ref) *deploymentpb.Backend {
	backend := &deploymentpb.Backend{App: ref.GetApp(), DeploymentId: o.ServingDeployment(ref).GetId()}
	for _, i := range o.AttachedInstances(backend.GetDeploymentId()) {
		if i.GetPhase().Available() {
			backend.Addresses = append(backend.Addresses, cmp.Or(i.GetAddress(), i.GetId()))
		}
	}
	slices.Sort(backend.Addresses)
	return backend
}

// followBackend is called after a change of an app's instances or of its released version. If the app has moved, it
// requests a restart of the deployments that have the app as a backend.
func followBackend(o *op, ref *apppb.Ref) {
	isApp := func(b *deploymentpb.Backend) bool { return b.GetApp() == ref.GetApp() }
	for _, proxy := range o.DeploymentsWithBackends(ref) {
		at := slices.IndexFunc(proxy.GetBackends(), isApp)
		if at < 0 {
			continue
		}
		known := proxy.GetBackends()[at]
		now := locate(o, ref)
		if !hasMoved(o, known, now) {
			continue
		}
		row := proto.CloneOf(proxy)
		row.Backends[at] = now
		row.BackendMovedAt = o.now
		row.Restarts++
		state.Put(o.WriteTx, row)
	}
}

// hasMoved reports whether a proxy should look up its backend again.
func hasMoved(o *op, known, now *deploymentpb.Backend) bool {
	if len(now.GetAddresses()) == 0 {
		return false // Many proxies refuse to start if a name leads nowhere.
	}
	if known.GetDeploymentId() != now.GetDeploymentId() {
		// While the old version runs, the proxy still works, and a new lookup could find the old version again.
		return len(o.AttachedInstances(known.GetDeploymentId())) == 0
	}
	isNew := func(address string) bool { return !slices.Contains(known.GetAddresses(), address) }
	if slices.ContainsFunc(now.GetAddresses(), isNew) {
		return true
	}
	// An instance that is missing comes back or is replaced, unless the app was scaled down.
	isComplete := len(now.GetAddresses()) >= int(o.Deployment(now.GetDeploymentId()).GetInstances())
	return isComplete && len(now.GetAddresses()) < len(known.GetAddresses())
}
