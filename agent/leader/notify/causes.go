package notify

import (
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/notifypb"
	"waypoint/api/runnerpb"
)

const (
	// recoveryTime is how long the message that a machine is back waits for the end of its symptoms.
	recoveryTime = 2 * time.Minute
	// consequencesShown is how many of the things that have moved, or that wait, an event names.
	consequencesShown = 4
)

// outage is a machine that is off. Its symptoms remain events of their own, for webhooks and for the targets that get
// only some events. They begin and end in the same scan as the outage, so that one message has them all.
type outage struct {
	*deploymentpb.Cause
	key    string
	hold   time.Duration
	raised bool // by this scan
}

// checkMachines reports the machines that are off. It runs before the checks that find their symptoms.
func (s *scan) checkMachines() {
	for _, cause := range s.Causes(s.tx, s.Members(), s.now) {
		if cause.GetKind() != deploymentpb.CauseMachineOff {
			continue
		}
		o := outage{Cause: cause, key: keyOf(notifypb.TypeMachine, cause.GetMachine()), hold: grace}
		if cause.GetPlanned() && !cause.Down() {
			o.hold = slowGrace
		}
		wasOpen := s.isOpen(o.key)
		s.reportProblem(o.hold, &notifypb.Event{
			Key:    o.key,
			Title:  strings.TrimSuffix(cause.GetTitle(), "."),
			Detail: deploymentpb.DescribeConsequences(cause.GetWaiting(), consequencesShown),
			Impact: deploymentpb.DescribeConsequences(cause.GetMoved(), consequencesShown),
			Next:   cause.GetRemedy(),
			Since:  cause.GetSince(),
		})
		o.raised = !wasOpen && s.isOpen(o.key)
		s.outages = append(s.outages, o)
	}
	for key, alert := range s.alerts {
		if alert.GetEvent().GetType() == notifypb.TypeMachine && s.isOpen(key) && !s.seen[key].present {
			s.checkReturn(key)
		}
	}
}

// checkReturn ends the alert about a machine that is no longer off, once its symptoms have ended too.
func (s *scan) checkReturn(key string) {
	name := strings.Trim(strings.TrimPrefix(key, notifypb.TypeMachine), "/")
	if !s.knowsMachine(name) {
		if s.isOpen(keyOf(notifypb.TypeRunner, name)) {
			s.reportUnknown(key) // Only the row of its lost runner was pruned.
		}
		return
	}
	if s.now.Sub(s.streak(key, false)) >= recoveryTime || !s.hasSymptoms(key) {
		s.reportHealthy(key, "Machine "+name+" is back", "")
	}
}

func (s *scan) knowsMachine(name string) bool {
	isItsServer := func(m *clusterpb.Member) bool { return m.GetNode().GetName() == name }
	isItsRunner := func(r *runnerpb.Runner) bool { return r.GetHost() == name }
	return s.tx.Machine(name) != nil || slices.ContainsFunc(s.Members(), isItsServer) ||
		slices.ContainsFunc(s.tx.Runners(), isItsRunner)
}

// hasSymptoms reports whether a symptom of a cause has not been gone for its quiet period yet.
func (s *scan) hasSymptoms(causeKey string) bool {
	for key, alert := range s.alerts {
		if alert.GetEvent().GetCause() != causeKey || !s.isOpen(key) {
			continue
		}
		last, known := s.streaks[key]
		if !known || last.present || s.now.Sub(last.since) < quietPeriod(alert.GetFlaps()) {
			return true
		}
	}
	return false
}

// awaitsCause reports whether the end of a symptom waits for the message that its machine is back.
func (s *scan) awaitsCause(key string) bool {
	causeKey := s.alerts[key].GetEvent().GetCause()
	current, known := s.seen[causeKey]
	return known && s.isOpen(causeKey) && !current.present && s.now.Sub(current.since) < recoveryTime
}

// reportSymptom is reportProblem for a problem that an outage may explain.
func (s *scan) reportSymptom(explains func(outage) bool, hold time.Duration, e *notifypb.Event) {
	if at := slices.IndexFunc(s.outages, explains); at >= 0 {
		o := s.outages[at]
		e.Cause = o.key
		if o.raised {
			hold = 0
		} else if !s.isOpen(o.key) {
			hold += 2 * o.hold // The wait has an end, in case the machine keeps coming back.
		}
	}
	s.reportProblem(hold, e)
}

// ofServers selects the outage of a machine with one of these servers.
func ofServers(names ...string) func(outage) bool {
	return func(o outage) bool { return slices.Contains(names, o.GetServer()) }
}

// ofHost selects the outage of the machine with a host name, which may have a domain.
func ofHost(host string) func(outage) bool {
	short, _, _ := strings.Cut(host, ".")
	return func(o outage) bool {
		return strings.EqualFold(o.GetMachine(), host) || strings.EqualFold(o.GetMachine(), short)
	}
}

// awaitedBy selects an outage for whose end an "app", a "database" or a "volume" waits.
func awaitedBy(kind string, ref *apppb.Ref) func(outage) bool {
	return func(o outage) bool { return deploymentpb.Causes{o.Cause}.Explain(kind, ref) }
}
