package instance

import (
	"maps"
	"math"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
)

// reclaim frees a quarter of the node's budget for log lines if they exceed it. The lines of destroyed
// deployments go first. Then each deployment keeps an equal share, so that instances compete only
// with others of their own deployment.
func (r *Registry) reclaim() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logBytes.Load() <= r.cfg.LogBudget {
		return // Another stream has reclaimed the memory in the meantime.
	}
	target := r.cfg.LogBudget / 4 * 3
	excess := r.recount() - target
	if excess <= r.cfg.LogBudget-target {
		return
	}
	deployments := map[string][]*instance{}
	for _, inst := range r.byID {
		deployments[inst.deployment] = append(deployments[inst.deployment], inst)
	}
	tx := r.cfg.Node.Store.Read()
	for _, id := range slices.Sorted(maps.Keys(deployments)) { // ULIDs sort the oldest first.
		if d := tx.Deployment(id); d == nil || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
			excess = r.dropLeft(deployments[id], excess)
		}
	}
	if excess > 0 {
		var sizes []int64
		for _, instances := range deployments {
			sizes = append(sizes, sum(ringSizes(instances)))
		}
		share := fairShare(sizes, target)
		for _, instances := range deployments {
			r.shrink(instances, share)
		}
	}
	r.recount()
}

// shrink makes the lines of a deployment's instances fit into its share. The caller holds mu.
func (r *Registry) shrink(instances []*instance, share int64) {
	r.dropLeft(instances, sum(ringSizes(instances))-share)
	limit := fairShare(ringSizes(instances), share)
	for _, inst := range instances {
		r.cut(inst, limit)
	}
}

// dropLeft drops excess bytes of the lines of instances that have left, beginning with the instance that left
// first. It returns how many bytes remain to be dropped. The caller holds mu.
func (r *Registry) dropLeft(instances []*instance, excess int64) int64 {
	slices.SortFunc(instances, func(a, b *instance) int { return a.left.Compare(b.left) })
	for _, inst := range instances {
		if excess <= 0 {
			break
		}
		if inst.left.IsZero() {
			continue
		}
		size := int64(inst.ring.Size())
		r.cut(inst, max(size-excess, 0))
		if size <= excess {
			r.remove(inst)
		}
		excess -= size
	}
	return excess
}

// cut drops the oldest lines of an instance that exceed the limit. The ring may grow again.
func (r *Registry) cut(inst *instance, limit int64) {
	if int64(inst.ring.Size()) > limit {
		inst.ring.SetLimit(int(limit))
		inst.ring.SetLimit(r.cfg.RingBytes)
	}
}

// fairShare returns the limit to which sizes must be cut so that their sum fits into room. The room that
// small sizes leave unused goes to the larger ones.
func fairShare(sizes []int64, room int64) int64 {
	slices.Sort(sizes)
	for i, size := range sizes {
		if share := room / int64(len(sizes)-i); size > share {
			return share
		}
		room -= size
	}
	return math.MaxInt64
}

func ringSizes(instances []*instance) []int64 {
	sizes := make([]int64, len(instances))
	for i, inst := range instances {
		sizes[i] = int64(inst.ring.Size())
	}
	return sizes
}

func sum(sizes []int64) (total int64) {
	for _, size := range sizes {
		total += size
	}
	return total
}

// recount corrects the sum of all rings' sizes and returns it. The caller holds mu.
func (r *Registry) recount() int64 {
	total := sum(ringSizes(slices.Collect(maps.Values(r.byID))))
	r.logBytes.Store(total)
	return total
}

// remove removes an instance that left, which ends its readers. The caller holds
// mu.
func (r *Registry) remove(inst *instance) {
	inst.ring.Close()
	delete(r.byID, inst.id)
}

// removeLeftBefore removes the instances that left before the time.
func (r *Registry) removeLeftBefore(before time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, inst := range r.byID {
		if !inst.left.IsZero() && inst.left.Before(before) {
			r.remove(inst)
		}
	}
	r.recount()
}
