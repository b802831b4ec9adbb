package edge

import (
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
)

// retryWake is how often a request that waits for a sleeping app asks again to wake it.
const retryWake = time.Second

// Activity learns of the uses of deployments that may sleep, and wakes them. See activity.Tracker.
type Activity interface {
	Begin(deploymentID string)
	End(deploymentID string)
	Wake(deploymentID string)
	QuorumLost() bool
}

// sleeper is what a route knows about a deployment that may sleep.
type sleeper struct {
	deployment *deploymentpb.Deployment
	// holdUntil is set while the deployment or an app that it calls is waking. It is in the cluster's time.
	holdUntil time.Time
	// attached has all attached instances. Without a quorum, the state does not say which of them run.
	attached []*backend
}

// sleeperOf returns nil for a deployment that never sleeps. The caller has locked e.mu.
func (e *Edge) sleeperOf(tx *state.Tx, d *deploymentpb.Deployment, mounted volumes, port uint32) *sleeper {
	if e.cfg.Activity == nil || !tx.MaySleep(d) {
		return nil
	}
	s := &sleeper{deployment: d}
	// A slow callee must not use up all the time of a request, which may not need it.
	end := d.GetSleep().GetSince().AsTime().Add(e.cfg.Wait * 2 / 3)
	if e.cfg.Now().Before(end) && tx.Waking(d) {
		s.holdUntil = end
	}
	for _, instance := range tx.AttachedInstances(d.GetId()) {
		if !mounted.depose(instance.GetMachine()) {
			s.attached = append(s.attached, e.backend(instance, port))
		}
	}
	return s
}

// use counts an admitted request as a use of its route's deployment, and wakes the deployment. It returns the route from
// which to choose a backend, or how long to wait first. The caller must check afterward that the route is still current.
func (x *exchange) use(r *route) (_ *route, hold time.Duration) {
	s := r.sleeper
	if s == nil {
		return r, 0
	}
	activity := x.edge.cfg.Activity
	if x.using != s.deployment.GetId() {
		x.endUse()
		x.using = s.deployment.GetId()
		activity.Begin(x.using)
	}
	switch {
	case len(r.backends) == 0 && activity.QuorumLost():
		blind := *r
		blind.backends = s.attached
		return &blind, 0
	case !s.deployment.IsAwake():
		activity.Wake(x.using)
		return r, retryWake
	case !s.holdUntil.IsZero():
		return r, s.holdUntil.Sub(x.edge.cfg.Now())
	}
	return r, 0
}

// endUse ends the use that use has begun, if there is one.
func (x *exchange) endUse() {
	if x.using != "" {
		x.edge.cfg.Activity.End(x.using)
		x.using = ""
	}
}
