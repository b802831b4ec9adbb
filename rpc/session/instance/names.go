package instance

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/fsm/state"
)

// joinNames sends a new member the addresses to which the names of apps resolve, and each change from then on.
// Members that are in no network get none. The caller holds the group's mutex.
func (g *group) joinNames(a *attachment) {
	if a.network == "" {
		return
	}
	if g.names == nil {
		g.network = a.network // All instances of a deployment are in the same network.
		g.refreshNames(g.registry.cfg.Node.Store.Read())
		g.registry.life.Go(func() { g.watchNames(g.ctx) })
	}
	a.out.setNames(g.names)
}

// watchNames sends each change of the names to the members.
func (g *group) watchNames(ctx context.Context) {
	for {
		changes := state.NewWatchSet()
		g.mu.Lock()
		g.refreshNames(g.registry.cfg.Node.Store.Read().Watch(changes))
		g.mu.Unlock()
		if changes.Wait(ctx) != nil {
			return
		}
	}
}

// refreshNames sends the names to the members if they have changed. The caller holds mu.
func (g *group) refreshNames(tx *state.Tx) {
	names := namesFor(tx, tx.Deployment(g.id), g.network)
	next := &entrypointpb.Down{Kind: &entrypointpb.Down_Names{Names: names}}
	if proto.Equal(next, g.names) {
		return
	}
	g.names = next
	for a := range g.members {
		if a.network != "" {
			a.out.setNames(next)
		}
	}
}

// version is a deployment with its instances that have not exited.
type version struct {
	*deploymentpb.Deployment
	instances []*deploymentpb.Instance
	// hasDeposed says that further instances are on a deposed machine. They may still run, but must not be called.
	hasDeposed bool
}

// namesFor returns the addresses to which the names of apps resolve for the instances of a deployment in a network.
func namesFor(tx *state.Tx, own *deploymentpb.Deployment, network string) *entrypointpb.Names {
	names := &entrypointpb.Names{}
	if own == nil {
		return names
	}
	apps := map[string][]version{}
	workspace := &apppb.Ref{Project: own.GetApp().GetProject(), Workspace: own.GetApp().GetWorkspace()}
	var deposed []string
	for _, v := range tx.CopiesOfWorkspace(workspace.GetProject(), workspace.GetWorkspace()) {
		deposed = append(deposed, v.GetDeposed()...)
	}
	isDeposed := func(i *deploymentpb.Instance) bool { return slices.Contains(deposed, i.GetMachine()) }
	for _, d := range tx.AppDeployments(workspace, false, 0) {
		if d.GetHost() != own.GetHost() {
			continue // On another engine, a network of the same name is another network.
		}
		app := d.GetApp().GetApp()
		all := tx.Instances(d.GetApp(), d.GetId(), false)
		reachable := slices.DeleteFunc(slices.Clone(all), isDeposed)
		apps[app] = append(apps[app], version{d, reachable, len(reachable) < len(all)})
	}
	for _, app := range slices.Sorted(maps.Keys(apps)) {
		serving := tx.ServingDeployment(apps[app][0].GetApp())
		i := slices.IndexFunc(apps[app], func(v version) bool { return v.GetId() == serving.GetId() })
		if i < 0 {
			continue // Until an app's first release, the engine resolves its name to whatever runs of it.
		}
		released := apps[app][i]
		others := slices.Delete(apps[app], i, i+1)
		if name := nameOf(released, others, network); name != nil {
			names.Names = append(names.Names, name)
		}
	}
	return names
}

// nameOf returns the addresses to which the name of an app resolves, or nil to leave the name to the engine.
func nameOf(released version, others []version, network string) *entrypointpb.Name {
	elsewhere := func(i *deploymentpb.Instance) bool { return i.GetNetwork() != network }
	if slices.ContainsFunc(released.instances, elsewhere) {
		return nil // Another platform runs the app, or an entrypoint does not report its address.
	}
	others = slices.DeleteFunc(others, func(v version) bool { return !v.mayRun(released) })
	ready := released.addresses(takesRequests)
	running := released.addresses(attached)
	name := &entrypointpb.Name{
		Name:      released.GetApp().GetApp(),
		Addresses: ready,
		Override:  len(others) > 0 || len(ready) < len(running) || released.hasDeposed,
	}
	onSwarm := released.GetHost() == "" // Only the DNS of a swarm can lose names.
	switch {
	case len(ready) > 0 && (name.Override || onSwarm):
		return name
	case len(ready) > 0 || len(others) == 0:
		return nil
	case len(running) > 0:
		// These instances refuse or fail requests, which is better than answers from another version.
		name.Addresses = running
	case slices.ContainsFunc(others, version.hasStorage):
		return nil // The released version was stopped for a successor, which now has its data.
	default:
		// The instances may still run, if only their node is down.
		name.Addresses = released.addresses(func(*deploymentpb.Instance) bool { return true })
		othersInNetwork := slices.ContainsFunc(others, func(v version) bool { return v.isIn(network) })
		if len(name.Addresses) == 0 && !othersInNetwork {
			return nil
		}
	}
	return name
}

// mayRun reports whether the engine may have containers of this version, which is not the released version.
// The engine resolves names to containers even before they attach.
func (v version) mayRun(released version) bool {
	if v.GetStatus() == deploymentpb.Status_STATUS_RUNNING || slices.ContainsFunc(v.instances, attached) {
		return true
	}
	return len(v.instances) > 0 && v.GetSequence() > released.GetSequence()
}

func (v version) hasStorage() bool { return len(v.GetStorage().GetShared()) > 0 }

func (v version) isIn(network string) bool {
	return slices.ContainsFunc(v.instances, func(i *deploymentpb.Instance) bool { return i.GetNetwork() == network })
}

// addresses returns the sorted addresses of the instances for which include reports true.
func (v version) addresses(include func(*deploymentpb.Instance) bool) []string {
	var list []string
	for _, i := range v.instances {
		if include(i) {
			list = append(list, i.GetAddress())
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func attached(i *deploymentpb.Instance) bool {
	return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
}

func takesRequests(i *deploymentpb.Instance) bool {
	restartDue := len(i.GetRestartWanted()) > 0 && i.RestartDue()
	return attached(i) && i.GetPhase() == deploymentpb.Phase_PHASE_READY && !restartDue
}
