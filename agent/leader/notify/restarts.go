package notify

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/rpc/diagnosis/problems"
)

// restarts tracks the restarts of the app in one instance.
type restarts struct {
	starts uint32      // the instance's child_starts at the last scan
	wakes  uint32      // how many of those starts have followed a sleep
	times  []time.Time // when the latest restarts were noticed
}

// RestartCounter notes when entrypoints restart their apps. Each server runs one for its status, because the leader's
// scans run only while there are targets.
type RestartCounter struct {
	// Store and Now are needed only by Run.
	Store *state.Store
	Now   func() time.Time

	began    time.Time
	restarts map[string]restarts // by instance ID
	latest   atomic.Pointer[problems.Restarts]
}

// Run counts until ctx ends.
func (c *RestartCounter) Run(ctx context.Context) error {
	// The pause comes first, because a server that has just started replays old restarts.
	for task.Sleep(ctx, scanEvery) == nil {
		c.latest.Store(c.count(c.Store.Read(), c.Now()))
	}
	return nil
}

// Latest returns what Run has counted, or nil. The caller must not change it.
func (c *RestartCounter) Latest() *problems.Restarts { return c.latest.Load() }

// count updates the restarts of all instances.
func (c *RestartCounter) count(tx *state.Tx, now time.Time) *problems.Restarts {
	if c.began.IsZero() {
		c.began = now
	}
	counted := &problems.Restarts{Since: c.began, Times: map[string][]time.Time{}}
	next := map[string]restarts{}
	for _, i := range tx.Instances(nil, "", true) {
		next[i.GetId()] = c.addRestarts(i, now)
		counted.Times[i.GetId()] = slices.Clone(next[i.GetId()].times)
	}
	c.restarts = next
	return counted
}

// addRestarts adds an instance's restarts since the last scan, except for a restart that was granted, and for
// starts after sleep.
func (c *RestartCounter) addRestarts(i *deploymentpb.Instance, now time.Time) restarts {
	r, known := c.restarts[i.GetId()]
	before := max(r.starts, 1) // The first start is no restart.
	wakes := r.wakes
	if i.GetChildPid() != 0 && i.GetPhase() != deploymentpb.Phase_PHASE_ASLEEP {
		wakes = max(wakes, i.GetSleeps())
	} else if i.GetSleeps() > 0 {
		wakes = max(wakes, i.GetSleeps()-1) // No start may have followed the last sleep yet.
	}
	if known && i.GetChildStarts() > before {
		added := i.GetChildStarts() - before
		granted := i.GetRestartGrant().GetStarts()
		if granted >= before && granted < i.GetChildStarts() {
			added--
		}
		added -= min(added, wakes-r.wakes)
		for range min(added, problems.ManyRestarts) {
			r.times = append(r.times, now)
		}
	}
	latest := r.times[max(len(r.times)-problems.ManyRestarts, 0):]
	r.times = slices.DeleteFunc(latest, func(t time.Time) bool { return now.Sub(t) > problems.RestartWindow })
	r.starts = i.GetChildStarts()
	r.wakes = wakes
	return r
}
