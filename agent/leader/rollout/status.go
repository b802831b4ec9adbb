package rollout

import (
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/internal/pid1"
)

// status is the condition of a deployment's instances at one moment. It follows only
// from their rows and the time.
//
// An instance is available if it is attached and ready, its child has run for MinHealthy,
// and it has no restart grant that it may be using. The first instances that
// restarted with a new configuration are canaries: they must run for Canary,
// until some instance has run for Canary with that configuration.
//
// An instance that has been away for Deadline is gone: the platform has replaced
// it or does not want it anymore. It has failed if it went away within Deadline
// of its restart grant without being asked to, because the configuration may be
// the reason. While other instances wait for the same configuration, a failed instance
// counts as unavailable, and so does one that has not used its grant within
// Deadline.
//
// An instance that went away without having tried such a configuration, for example because its
// machine died, no longer counts once a newer instance serves in its place.
//
// An instance whose command is PID 1 restarts by exiting, whereupon the platform starts a successor. It counts as
// unavailable until its successor serves, and has failed if that takes longer than Deadline.
//
// A newer instance replaces a failed instance once it has run for Deadline. With a shorter
// time, a platform that restarts failed instances again and again would let the rollout
// go through all instances.
type status struct {
	Timing
	now time.Time

	wanted        map[string]bool // the configurations that attached instances wait for
	proven        map[string]bool // the wanted configurations with which an instance has run for Canary
	failedConfigs map[string]bool // the wanted configurations that stuck or failed instances have tried

	successors map[*deploymentpb.Instance]bool // the instances that serve for one that has exited to restart

	present      int       // instances that are neither gone nor failed
	unavailable  int       // present instances that are not available
	stuck        int       // present instances that serve, but have not used their grant within Deadline
	failed       int       // instances that have failed
	firstFailure time.Time // when the first failed instance got its grant
	newer        int       // present instances that started after firstFailure
	replacements int       // newer instances that replace a failed instance

	// Each instance that waits for a grant is in one of these lists.
	regrant   []*deploymentpb.Instance // may be using a grant for another configuration
	ready     []*deploymentpb.Instance // are available
	notReady  []*deploymentpb.Instance // are not available
	unhealthy []*deploymentpb.Instance // fail their health check

	budget int           // how many instances may be unavailable at a time
	next   time.Duration // the time until the status changes even if no row changes; 0 if it never does
}

// newStatus returns the status of the instances of one deployment.
func newStatus(rows []*deploymentpb.Instance, now time.Time, timing Timing) *status {
	s := &status{
		Timing:        timing,
		now:           now,
		wanted:        map[string]bool{},
		proven:        map[string]bool{},
		failedConfigs: map[string]bool{},
	}
	for _, i := range rows {
		if attached(i) && len(i.GetRestartWanted()) > 0 {
			s.wanted[string(i.GetRestartWanted())] = true
		}
	}
	var present []*deploymentpb.Instance
	for _, i := range s.withoutSucceeded(rows) {
		config := string(i.GetChildConfig())
		running := now.Sub(i.GetChildSince().AsTime())
		if serves(i) && s.wanted[config] && running >= s.Canary {
			s.proven[config] = true
		}
		if s.isPresent(i) {
			present = append(present, i)
		}
	}
	for _, i := range s.withoutReplaced(present) {
		s.count(i)
	}
	return s
}

// withoutSucceeded removes the instances that have exited to restart and have a successor, which is an instance that
// started later and serves. It records the successors in s.
func (s *status) withoutSucceeded(rows []*deploymentpb.Instance) []*deploymentpb.Instance {
	if !slices.ContainsFunc(rows, exitedToRestart) {
		return rows
	}
	// The exit may be recorded after the successor's start, but the grant is always recorded before it.
	since := func(i *deploymentpb.Instance) time.Time {
		if exitedToRestart(i) {
			return i.GetRestartGrant().GetAt().AsTime()
		}
		return i.GetStartedAt().AsTime()
	}
	newestFirst := slices.SortedFunc(slices.Values(rows), func(a, b *deploymentpb.Instance) int {
		return since(b).Compare(since(a))
	})
	s.successors = map[*deploymentpb.Instance]bool{}
	var rest, candidates []*deploymentpb.Instance
	for _, i := range newestFirst {
		if exitedToRestart(i) && len(candidates) > 0 {
			s.successors[candidates[0]] = true
			candidates = candidates[1:]
			continue
		}
		longAgo := s.now.Sub(i.GetChangedAt().AsTime()) >= s.Deadline
		if exitedToRestart(i) && longAgo && len(s.successors) > 0 {
			continue // Its own successor has been replaced since.
		}
		if serves(i) {
			candidates = append(candidates, i)
		}
		rest = append(rest, i)
	}
	return rest
}

// exitedToRestart reports whether an instance has used its grant to exit, because its command is PID 1.
func exitedToRestart(i *deploymentpb.Instance) bool {
	return i.GetAskedToEnd() && i.GetExitCode() == pid1.ExitForRestart && i.RestartDue()
}

// withoutReplaced removes the instances that are away, have not tried a wanted configuration, and have a
// replacement. A replacement is an instance that started later and serves. It replaces only one instance.
func (s *status) withoutReplaced(present []*deploymentpb.Instance) []*deploymentpb.Instance {
	var away, newest []*deploymentpb.Instance
	for _, i := range present {
		switch {
		case serves(i):
			newest = append(newest, i)
		case !attached(i) && !s.triedWanted(i):
			away = append(away, i)
		}
	}
	if len(away) == 0 {
		return present
	}
	slices.SortFunc(away, func(a, b *deploymentpb.Instance) int {
		return b.GetChangedAt().AsTime().Compare(a.GetChangedAt().AsTime())
	})
	slices.SortFunc(newest, func(a, b *deploymentpb.Instance) int {
		return b.GetStartedAt().AsTime().Compare(a.GetStartedAt().AsTime())
	})
	replaced := map[*deploymentpb.Instance]bool{}
	for _, i := range away {
		if len(newest) > 0 && newest[0].GetStartedAt().AsTime().After(i.GetChangedAt().AsTime()) {
			replaced[i] = true
			newest = newest[1:]
		}
	}
	return slices.DeleteFunc(present, func(i *deploymentpb.Instance) bool { return replaced[i] })
}

// triedWanted reports whether an instance has run, or tried to start with, a configuration that instances wait for.
func (s *status) triedWanted(i *deploymentpb.Instance) bool {
	return s.wanted[string(i.GetChildConfig())] || s.wanted[string(state.RestartTried(i))]
}

func attached(i *deploymentpb.Instance) bool {
	return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
}

// runs reports whether an instance has a child and can be asked to restart it.
func runs(i *deploymentpb.Instance) bool { return attached(i) && i.GetChildPid() != 0 }

// serves reports whether an instance is ready.
func serves(i *deploymentpb.Instance) bool {
	return runs(i) && i.GetPhase() == deploymentpb.Phase_PHASE_READY
}

// isPresent reports whether an instance runs or is expected back. If the instance
// has failed, isPresent also records the failure in s.
func (s *status) isPresent(i *deploymentpb.Instance) bool {
	if runs(i) {
		return true
	}
	left := i.GetChangedAt().AsTime()
	if attached(i) {
		left = i.GetChildSince().AsTime()
	}
	expectedBack := i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_EXITED || exitedToRestart(i)
	if expectedBack && s.within(s.Deadline, left) {
		return true
	}
	granted := i.GetRestartGrant().GetAt().AsTime()
	tried := string(state.RestartTried(i))
	leftSoonAfterGrant := i.GetRestartGrant() != nil && left.Sub(granted) < s.Deadline
	stoppedOnPurpose := i.GetAskedToEnd() && !exitedToRestart(i)
	if !leftSoonAfterGrant || stoppedOnPurpose || !s.wanted[tried] {
		return false
	}
	if s.failed == 0 || granted.Before(s.firstFailure) {
		s.firstFailure = granted
	}
	s.failedConfigs[tried] = true
	s.failed++
	return false
}

// count counts an instance that is present.
func (s *status) count(i *deploymentpb.Instance) {
	grant := i.GetRestartGrant()
	wants := runs(i) && len(i.GetRestartWanted()) > 0
	s.present++
	available := serves(i)
	switch {
	case !available:
	case !i.RestartDue() || !wants: // An instance ignores its grant if it no longer wants to restart.
		available = !s.within(s.minHealthy(i), i.GetChildSince().AsTime())
	case s.within(s.Deadline, grant.GetAt().AsTime()):
		available = false
	case s.wanted[string(grant.GetConfig())]:
		s.failedConfigs[string(grant.GetConfig())] = true
		s.stuck++
	}
	if !available {
		s.unavailable++
	}
	if s.failed > 0 && i.GetStartedAt().AsTime().After(s.firstFailure) {
		s.newer++
		runsWanted := available && s.wanted[string(i.GetChildConfig())]
		if runsWanted && !s.within(s.Deadline, i.GetChildSince().AsTime()) {
			s.replacements++
		}
	}
	switch {
	case !wants:
	case i.RestartDue() && string(grant.GetConfig()) == string(i.GetRestartWanted()): // It already has its grant.
	case available:
		s.ready = append(s.ready, i)
	case i.RestartDue():
		s.regrant = append(s.regrant, i)
	case i.GetPhase() == deploymentpb.Phase_PHASE_UNREADY:
		s.unhealthy = append(s.unhealthy, i)
	default:
		s.notReady = append(s.notReady, i)
	}
}

// minHealthy is how long an instance's child must have run to count as available.
func (s *status) minHealthy(i *deploymentpb.Instance) time.Duration {
	restarted := i.GetRestartGrant() != nil && !i.RestartDue() || s.successors[i]
	if restarted && s.wanted[string(i.GetChildConfig())] && !s.proven[string(i.GetChildConfig())] {
		return max(s.MinHealthy, s.Canary)
	}
	return s.MinHealthy
}

// within reports whether t is less than d ago. If so, it makes sure that s.next is not after the moment
// at which this answer changes.
func (s *status) within(d time.Duration, t time.Time) bool {
	left := t.Add(d).Sub(s.now)
	if left <= 0 {
		return false
	}
	if s.next == 0 || left < s.next {
		s.next = left
	}
	return true
}

// missing is how many failed instances have no replacement.
func (s *status) missing() int { return max(0, s.failed-s.replacements) }

// selectInstances returns the instances to grant a restart. The instances that have run
// longest come first, since they are the most likely to keep running if the
// configuration is good.
//
// An instance that is unavailable already does not use up the budget, but it comes
// last: it may fail with any configuration, and would make the new configuration
// look bad. It gets no grant while more instances are unavailable than the budget allows,
// because they may all have just started. An instance that fails its health check always gets
// a grant: it serves nothing, and the new configuration may be what repairs it.
func (s *status) selectInstances(limit func(size int) int) []*deploymentpb.Instance {
	s.budget = limit(s.present + max(0, s.failed-s.newer))
	slices.SortStableFunc(s.ready, func(a, b *deploymentpb.Instance) int {
		return a.GetChildSince().AsTime().Compare(b.GetChildSince().AsTime())
	})
	left := s.budget - s.unavailable - s.stuck - s.missing()
	switch {
	case left < 0:
		return s.unhealthy
	case left < len(s.ready):
		return slices.Concat(s.unhealthy, s.regrant, s.ready[:left])
	}
	return slices.Concat(s.unhealthy, s.regrant, s.ready, s.notReady)
}

// waiting is how many instances want a restart grant.
func (s *status) waiting() int {
	return len(s.unhealthy) + len(s.regrant) + len(s.ready) + len(s.notReady)
}

// stopped reports whether no restart is granted because earlier ones have failed.
func (s *status) stopped(granted int) bool {
	return granted == 0 && s.waiting() > 0 && s.stuck+s.missing() >= s.budget
}

// names returns a set of configurations as one text.
func names(configs map[string]bool) string {
	return strings.Join(slices.Sorted(maps.Keys(configs)), " ")
}
