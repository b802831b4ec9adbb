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

// joinNames sends a new member where the names of apps lead, if it is in a network with them, and each change from then
// on. The caller holds the group's mutex.
func (g *group) joinNames(a *attachment) {
	if a.network == "" {
		return
	}
	if g.names == nil {
		g.network = a.network // a deployment has one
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
	next := &entrypointpb.Down{Kind: &entrypointpb.Down_Names{Names: namesFor(tx, tx.Deployment(g.id), g.network)}}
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
}

// namesFor returns where the names of apps lead for the instances of a deployment in a network.
func namesFor(tx *state.Tx, own *deploymentpb.Deployment, network string) *entrypointpb.Names {
	names := &entrypointpb.Names{}
	if own == nil {
		return names
	}
	apps := map[string][]version{}
	for _, d := range tx.AppDeployments(&apppb.Ref{Project: own.GetApp().GetProject(), Workspace: own.GetApp().GetWorkspace()}, false, 0) {
		if d.GetHost() == own.GetHost() { // another engine has another network of that name
			apps[d.GetApp().GetApp()] = append(apps[d.GetApp().GetApp()], version{d, tx.Instances(d.GetApp(), d.GetId(), false)})
		}
	}
	for _, app := range slices.Sorted(maps.Keys(apps)) {
		serving := tx.ServingDeployment(apps[app][0].GetApp())
		i := slices.IndexFunc(apps[app], func(v version) bool { return v.GetId() == serving.GetId() })
		if i < 0 {
			continue // until its first release, an app is whatever runs of it
		}
		released := apps[app][i]
		if name := nameOf(released, slices.Delete(apps[app], i, i+1), network); name != nil {
			names.Names = append(names.Names, name)
		}
	}
	return names
}

// nameOf returns where the name of an app leads, or nil if that is left to the engine.
func nameOf(released version, others []version, network string) *entrypointpb.Name {
	elsewhere := func(i *deploymentpb.Instance) bool { return i.GetNetwork() != network }
	if slices.ContainsFunc(released.instances, elsewhere) {
		return nil // another platform runs it, or an entrypoint that does not tell its address
	}
	others = slices.DeleteFunc(others, func(v version) bool { return !v.mayRun(released) })
	ready, running := released.addresses(takesRequests), released.addresses(attached)
	name := &entrypointpb.Name{Name: released.GetApp().GetApp(), Addresses: ready, Override: len(others) > 0 || len(ready) < len(running)}
	switch {
	case len(ready) > 0 && (name.Override || released.GetHost() == ""): // only swarms lose names
		return name
	case len(ready) > 0 || len(others) == 0:
		return nil
	case len(running) > 0:
		name.Addresses = running // they refuse or fail requests, which is better than another version's answers
	case slices.ContainsFunc(others, version.hasStorage):
		return nil // it was stopped for a successor, which has its data
	default:
		name.Addresses = released.addresses(func(*deploymentpb.Instance) bool { return true }) // perhaps only their node is down
		if len(name.Addresses) == 0 && !slices.ContainsFunc(others, func(v version) bool { return v.isIn(network) }) {
			return nil
		}
	}
	return name
}

// mayRun reports whether the engine may have containers of a version besides those of the released one. It knows
// them before they attach.
func (v version) mayRun(released version) bool {
	return v.GetStatus() == deploymentpb.Status_STATUS_RUNNING || slices.ContainsFunc(v.instances, attached) ||
		len(v.instances) > 0 && v.GetSequence() > released.GetSequence()
}

func (v version) hasStorage() bool { return len(v.GetStorage().GetShared()) > 0 }

func (v version) isIn(network string) bool {
	return slices.ContainsFunc(v.instances, func(i *deploymentpb.Instance) bool { return i.GetNetwork() == network })
}

// addresses returns those of some instances, sorted.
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
	return attached(i) && i.GetPhase() == deploymentpb.Phase_PHASE_READY && (len(i.GetRestartWanted()) == 0 || !i.RestartDue())
}
