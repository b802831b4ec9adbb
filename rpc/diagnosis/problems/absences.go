package problems

import (
	"maps"
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/api/notifypb"
	"waypoint/api/runnerpb"
	"waypoint/rpc/diagnosis/cause"
	"waypoint/rpc/diagnosis/inventory"
)

// The kinds of problems that a deploymentpb.Cause describes.
const (
	MachineOff      Kind = deploymentpb.CauseMachineOff
	MachineImpaired Kind = deploymentpb.CauseMachineImpaired
	MachineDrained  Kind = deploymentpb.CauseMachineDrained
)

// consequencesShown is how many of the things that have moved, or that wait, a problem names.
const consequencesShown = 4

// offKey is also for a machine that is impaired, which may become one that is off.
func offKey(machine string) string { return keyOf(notifypb.TypeMachine, machine) }

// drainedKey lacks the type "machine", by which targets know that a machine is off.
func drainedKey(machine string) string { return keyOf(notifypb.TypeServer, "drained", machine) }

// checkAbsences finds the machines that are off, impaired or drained.
func (s *scan) checkAbsences() {
	mayBeAbsent := func(m *inventory.Machine) bool { return !m.Up() || m.Impaired() || m.Row.GetDrain() != nil }
	if slices.ContainsFunc(s.cluster.Machines, mayBeAbsent) && !inventory.ByHandOnOneMachine(s.State) {
		s.Causes = cause.Find(inventory.Gather(s.State, s.Servers, s.Now))
	}
	for _, c := range s.Causes {
		p := &Problem{
			Key:     offKey(c.GetMachine()),
			Kind:    Kind(c.GetKind()),
			Subject: named("machine", c.GetMachine()),
			Title:   strings.TrimSuffix(c.GetTitle(), "."),
			Detail:  deploymentpb.DescribeConsequences(c.GetWaiting(), consequencesShown),
			Impact:  deploymentpb.DescribeConsequences(c.GetMoved(), consequencesShown),
			Remedy:  c.GetRemedy(),
			Since:   c.GetSince(),
			Hold:    Grace,
		}
		if given := c.GetAdvice(); given != nil {
			p.advice = advise(given.GetActions()...).withNote(given.GetNote()).
				withCommand(given.GetMachine(), given.GetCommand())
		}
		if p.Kind == MachineImpaired {
			p.Severity = failure
		}
		if c.Down() {
			p.Severity = outage
		} else if c.GetPlanned() {
			p.Hold = SlowGrace
		}
		if p.Kind == MachineDrained {
			p.Key = drainedKey(c.GetMachine())
			p.Impact = "It takes no work."
			p.Hold = Reminder
		}
		s.add(p)
	}
	for _, key := range slices.Sorted(maps.Keys(s.alerts)) {
		if s.alerts[key].GetType() == notifypb.TypeMachine && s.byKey[key] == nil {
			s.checkReturn(key)
		}
	}
}

// checkReturn looks for a machine that has an alert, and is not known to be off.
func (s *scan) checkReturn(key string) {
	name := strings.Trim(strings.TrimPrefix(key, notifypb.TypeMachine), "/")
	isItsRunner := func(r *runnerpb.Runner) bool { return r.GetHost() == name }
	if s.cluster.MachineOf(name) != nil || slices.ContainsFunc(s.State.Runners(), isItsRunner) {
		s.ended(key, "Machine "+name+" is back", "")
	} else if s.isOpen(runnerKey(name)) {
		s.unknown(key) // Only the row of its lost runner was pruned.
	}
}

// absence returns the key of the problem that a host's machine is off, impaired or drained, or "".
func (s *scan) absence(host string) string {
	for _, c := range s.Causes {
		if name := c.GetMachine(); name == s.cluster.NameOf(host) {
			return s.causeAmong(offKey(name), drainedKey(name))
		}
	}
	return ""
}

// awaitedBy returns the key of an absence for whose end an app, a database or a volume waits, or "".
func (s *scan) awaitedBy(subject *deploymentpb.Subject) string {
	for _, c := range s.Causes {
		if (deploymentpb.Causes{c}).Explain(subject.GetKind(), subject.GetApp()) {
			return s.absence(c.GetMachine())
		}
	}
	return ""
}
