package instance

import (
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// Every container has the token of its deployment, so these limits hold for each deployment on each node. They
// follow from the number of instances that the deployment declares. Config.SpareInstances is added because platforms
// run more than are declared when they scale by themselves, and until a new number is recorded.
const (
	instancesPerDeclared = 4
	instancesUndeclared  = 10_000 // the limit for a deployment that declares none, because its platform is not known
	attachPeriod         = 10 * time.Minute
	attachCostKnown      = 0.1 // what an instance that was attached before counts for; a new instance counts for 1
)

// quota is what the instances of one deployment may still do. Fields are guarded by Registry.mu.
type quota struct {
	attached int
	recent   float64   // the cost of recent attaches; it decays to 0 within attachPeriod
	counted  time.Time // when recent was last updated
}

// maxInstances returns how many instances of a deployment may be attached to this node.
func (r *Registry) maxInstances(d *deploymentpb.Deployment) int {
	if d.GetInstances() == 0 {
		return instancesUndeclared
	}
	return r.cfg.SpareInstances + instancesPerDeclared*int(d.GetInstances())
}

// countAttach counts an attach, or refuses it because its deployment has reached a limit. The caller
// holds mu.
func (r *Registry) countAttach(d *deploymentpb.Deployment, known, replaces bool) error {
	limit := r.maxInstances(d)
	now := time.Now()
	maxAttaches := 2 * limit // All instances may be replaced at once.
	q := r.quotas[d.GetId()]
	if q == nil {
		q = &quota{counted: now}
		r.quotas[d.GetId()] = q
	}
	decay := float64(maxAttaches) * now.Sub(q.counted).Seconds() / attachPeriod.Seconds()
	q.recent = max(q.recent-decay, 0)
	q.counted = now
	cost := 1.0
	if known {
		cost = attachCostKnown
	}
	ref := d.GetApp()
	switch {
	case !replaces && q.attached >= limit:
		return errs.New(errs.Exhausted,
			"attach instance: %d instances of v%d of %s/%s are attached to this node, "+
				"and it takes no more while the deployment declares %d: "+
				"declare more in the project file or with \"waypoint scale\"",
			q.attached, d.GetSequence(), ref.GetProject(), ref.GetApp(), d.GetInstances())
	case q.recent+cost > float64(maxAttaches):
		return errs.New(errs.Exhausted,
			"attach instance: too many instances of v%d of %s/%s have attached to this node: "+
				"it takes %d new ones in %s while the deployment declares %d: "+
				"wait, or declare more in the project file or with \"waypoint scale\"",
			d.GetSequence(), ref.GetProject(), ref.GetApp(), maxAttaches, attachPeriod, d.GetInstances())
	}
	q.recent += cost
	if !replaces {
		q.attached++
	}
	return nil
}

// removeQuotas removes the quotas that no longer limit anything.
func (r *Registry) removeQuotas() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, q := range r.quotas {
		if q.attached == 0 && time.Since(q.counted) >= attachPeriod {
			delete(r.quotas, id)
		}
	}
}
