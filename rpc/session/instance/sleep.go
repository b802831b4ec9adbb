package instance

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/fsm/state"
)

// sleepRecheck is the pause between two looks at what can end a sleep without a change of the state.
const sleepRecheck = 2 * time.Second

// Quorum says how far this node can rely on what the state says about sleep. With the zero value, it always can.
type Quorum struct {
	// CaughtUp is closed once the state has been current.
	CaughtUp <-chan struct{}
	// Lost reports whether the cluster has been unable to record anything for a while, so that nobody can wake an app.
	Lost func() bool
}

func (q Quorum) isLost() bool { return q.Lost != nil && q.Lost() }

func (q Quorum) isBehind() bool {
	select {
	case <-q.CaughtUp:
		return false
	default:
		return q.CaughtUp != nil
	}
}

// refreshSleep tells the members to sleep or to wake. It returns after which time it must be called again although
// the state has not changed. The caller holds mu, and has made tx while holding it, so that orders keep their order.
func (g *group) refreshSleep(tx *state.Tx) time.Duration {
	d := tx.Deployment(g.id)
	quorum := g.registry.cfg.Quorum
	order := &entrypointpb.Sleep{Nap: d.GetSleep().GetNap()}
	if !quorum.isLost() {
		if quorum.isBehind() || g.awaitsDependency(tx, d) {
			return sleepRecheck
		}
		order.Asleep = d.IsAsleep()
		if console := d.GetConsole(); console.IsOpen(g.registry.cfg.Node.Now()) {
			order = &entrypointpb.Sleep{Nap: max(console.GetSince().AsTime().UnixNano(), order.GetNap()+1), Asleep: true}
		}
		if tx.IsKeptForShell(d) {
			order = &entrypointpb.Sleep{Nap: max(d.GetEndedAt().AsTime().UnixNano(), d.GetSleep().GetNap()+1), Asleep: true}
		}
		if u := tx.Update(g.app.GetProject(), g.app.GetWorkspace()); slices.Contains(u.GetHalted(), g.id) {
			nap := max(u.GetStartedAt().AsTime().UnixNano(), order.GetNap()+1)
			order = &entrypointpb.Sleep{Nap: nap, Asleep: true, ForUpdate: true}
		}
	}
	if !proto.Equal(order, g.sleep) {
		g.sleep = order
		for a := range g.members {
			a.sendSleep(order)
		}
	}
	if d.IsAsleep() || order.GetAsleep() {
		return sleepRecheck
	}
	return state.NoTimeout
}

// awaitsDependency reports whether a deployment that has been woken must let an app of its depends_on start first.
func (g *group) awaitsDependency(tx *state.Tx, d *deploymentpb.Deployment) bool {
	justWoken := d.IsAwake() && g.registry.cfg.Node.Now().Sub(d.GetSleep().GetSince().AsTime()) < state.MaxWaking
	return justWoken && slices.ContainsFunc(d.GetSleepSpec().GetAfter(), func(app string) bool {
		ref := &apppb.Ref{Project: g.app.GetProject(), App: app, Workspace: g.app.GetWorkspace()}
		return tx.StartsAfterSleep(tx.ServingDeployment(ref))
	})
}

// joinSleep gives a new member the group's order. The caller holds mu.
func (g *group) joinSleep(a *attachment) {
	g.refreshSleep(g.registry.cfg.Node.Store.Read())
	a.sendSleep(g.sleep)
}

// sendSleep sends an order, which may be nil. An instance of a deployment that has never slept gets none, unless it
// may be asleep all the same, as after the restore of a snapshot. The caller holds the group's mutex.
func (a *attachment) sendSleep(order *entrypointpb.Sleep) {
	a.knowsSleep = a.knowsSleep || order.GetNap() != 0
	if order != nil && a.knowsSleep {
		a.out.setSleep(&entrypointpb.Down{Kind: &entrypointpb.Down_Sleep{Sleep: order}})
	}
}
