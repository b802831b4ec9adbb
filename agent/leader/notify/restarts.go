package notify

import (
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/rpc/diagnosis/problems"
)

// restarts tracks the restarts of the app in one instance.
type restarts struct {
	starts uint32      // the instance's child_starts at the last scan
	wakes  uint32      // how many of those starts have followed a sleep
	times  []time.Time // when the latest restarts were noticed
}

// countRestarts updates the restarts of all instances.
func (s *scan) countRestarts() *problems.Restarts {
	counted := &problems.Restarts{Since: s.began, Times: map[string][]time.Time{}}
	next := map[string]restarts{}
	for _, i := range s.tx.Instances(nil, "", true) {
		next[i.GetId()] = s.addRestarts(i)
		counted.Times[i.GetId()] = next[i.GetId()].times
	}
	s.restarts = next
	return counted
}

// addRestarts adds an instance's restarts since the last scan, except for a restart that was granted, and for
// starts after sleep.
func (s *scan) addRestarts(i *deploymentpb.Instance) restarts {
	r, known := s.restarts[i.GetId()]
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
			r.times = append(r.times, s.now)
		}
	}
	latest := r.times[max(len(r.times)-problems.ManyRestarts, 0):]
	r.times = slices.DeleteFunc(latest, func(t time.Time) bool { return s.now.Sub(t) > problems.RestartWindow })
	r.starts = i.GetChildStarts()
	r.wakes = wakes
	return r
}
