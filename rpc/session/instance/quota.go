package instance

import (
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// Every container has the token of its deployment, so these limits hold for each deployment on each node. They
// follow from the number of instances that it declares. Platforms run up to 1,000 while fewer are declared:
// when they scale by themselves, and until a new number is recorded.
const (
	instancesPerDeclared = 4
	instancesUndeclared  = 10_000 // of a deployment that does not declare any, since its platform is not known
	attachPeriod         = 10 * time.Minute
	attachCostKnown      = 0.1 // of an instance that was attached before, compared with a new one
)

// quota is what the instances of one deployment may still do. Fields are guarded by Registry.mu.
type quota struct {
	attached int
	recent   float64 // new instances that have attached; forgotten within a period
	counted  time.Time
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
	limit, now := r.maxInstances(d), time.Now()
	attaches := 2 * limit // all may be replaced at once
	q := r.quotas[d.GetId()]
	if q == nil {
		q = &quota{counted: now}
		r.quotas[d.GetId()] = q
	}
	q.recent = max(q.recent-float64(attaches)*now.Sub(q.counted).Seconds()/attachPeriod.Seconds(), 0)
	q.counted = now
	cost := 1.0
	if known {
		cost = attachCostKnown
	}
	ref := d.GetApp()
	switch {
	case !replaces && q.attached >= limit:
		return errs.New(errs.Exhausted, "attach instance: %d instances of v%d of %s/%s are attached to this node, and it takes no more while the deployment declares %d: "+
			"declare more in the project file or with \"waypoint scale\"", q.attached, d.GetSequence(), ref.GetProject(), ref.GetApp(), d.GetInstances())
	case q.recent+cost > float64(attaches):
		return errs.New(errs.Exhausted, "attach instance: too many instances of v%d of %s/%s have attached to this node: it takes %d new ones in %s while the deployment declares %d: "+
			"wait, or declare more in the project file or with \"waypoint scale\"", d.GetSequence(), ref.GetProject(), ref.GetApp(), attaches, attachPeriod, d.GetInstances())
	}
	q.recent += cost
	if !replaces {
		q.attached++
	}
	return nil
}

// removeQuotas removes those that no longer limit anything.
func (r *Registry) removeQuotas() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, q := range r.quotas {
		if q.attached == 0 && time.Since(q.counted) >= attachPeriod {
			delete(r.quotas, id)
		}
	}
}
