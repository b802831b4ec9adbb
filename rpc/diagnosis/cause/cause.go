// Package cause turns symptoms into causes: it finds the machines that are off, impaired or drained, and says what has
// moved, what waits and what to do. A cause claims only what it explains in full, so that it never hides another problem.
//
// It must not know the state or the caller: its results are pure functions of a description of the cluster.
package cause

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

const (
	// reportGap is longer than the time between two reports of a machine service.
	reportGap = 90 * time.Second
	// noticeTime is how far apart the servers may notice the losses that one failure causes.
	noticeTime = 2 * time.Minute
	// rebootTime is how long a machine may be off for a reboot or an upgrade before that counts as a failure.
	rebootTime = 10 * time.Minute
	// stallTime is how long after it was seen a shortage of memory may explain why a machine does not answer.
	stallTime = 30 * time.Minute
)

// absence is a machine that is off, impaired or drained.
type absence struct {
	// off is also true for a machine that is too impaired to serve.
	off bool
	// earliest is the time from which changes count as consequences.
	earliest time.Time
	cause    *deploymentpb.Cause
}

// absences has the absent machines of a cluster by their names.
type absences map[string]*absence

func (all absences) isOff(machine string) bool { return all[machine] != nil && all[machine].off }

// Find returns a cause for each machine that is off, impaired or drained, in the order of the cluster's machines.
func Find(c *inventory.Cluster) (causes []*deploymentpb.Cause) {
	all := absences{}
	for _, m := range c.Machines {
		off := isOff(c, m)
		if off || m.Row.GetDrain() != nil || m.Impaired() {
			all[m.Name] = newAbsence(m, off, c.Now)
			causes = append(causes, all[m.Name].cause)
		}
	}
	if len(causes) == 0 {
		return nil
	}
	all.addServers(c.Machines)
	for _, db := range c.Databases {
		all.addPrimary(db)
		all.addDatabase(db)
	}
	for _, app := range c.Apps {
		all.addApp(app, c.Machines)
	}
	for _, volume := range c.Volumes {
		all.addVolume(volume)
	}
	for _, cause := range causes {
		slices.SortStableFunc(cause.Waiting, downFirst)
	}
	return causes
}

func downFirst(a, b *deploymentpb.Consequence) int {
	switch {
	case a.GetDown() == b.GetDown():
		return 0
	case a.GetDown():
		return -1
	}
	return 1
}

// isOff reports whether a machine that has been in use gives no sign of life.
func isOff(c *inventory.Cluster, m *inventory.Machine) bool {
	// The leader knows that long before the last connection has ended.
	if m.Row.GetLost() && !m.Impaired() && !m.ServerResponds() {
		return true
	}

	isBeingSetUp := m.Server == nil && m.Runner == nil && m.Row.GetFacts() == nil
	return !m.Connected() && !isBeingSetUp && !stillReports(m, c.Now) && !runsSomething(c, m.Name)
}

// stillReports reports whether the machine service is known to have outlived the machine's server and runner.
func stillReports(m *inventory.Machine, now time.Time) bool {
	reported := m.Row.GetReportedAt().AsTime()
	switch {
	case now.Sub(reported) > reportGap:
		return false
	case m.LostAt().IsZero():
		return m.Server == nil
	}
	return reported.After(m.LostAt())
}

// runsSomething reports whether an instance or a database's member is connected from a machine.
func runsSomething(c *inventory.Cluster, machine string) bool {
	for _, app := range c.Apps {
		if slices.ContainsFunc(app.Instances, func(i inventory.Instance) bool { return i.Machine == machine }) {
			return true
		}
	}
	for _, db := range c.Databases {
		if slices.ContainsFunc(db.Members, func(m inventory.Member) bool { return m.Connected && m.Machine == machine }) {
			return true
		}
	}
	return false
}

func newAbsence(m *inventory.Machine, off bool, now time.Time) *absence {
	a := &absence{off: off}
	switch {
	case m.Impaired():
		a.cause = describeImpairment(m)
		a.off = !m.Up() || m.Row.GetImpairment().GetUrgent()
	case off:
		a.cause = describeOff(m, now)
	case m.Row.GetDrain().IsAutomatic():
		a.cause = describeProbation(m, now)
	default:
		a.cause = describeDrain(m, now)
	}

	if rebuild := describeRebuild(m, now); rebuild != "" {
		a.cause.Remedy += " " + rebuild
		if a.cause.GetAdvice().GetNote() != "" {
			a.cause.Advice.Note += " " + rebuild
		}
	}

	a.cause.Machine = m.Name
	if m.Server != nil {
		a.cause.Server = m.Server.Name
	}
	a.earliest = a.cause.GetSince().AsTime().Add(-noticeTime)
	if drain := m.Row.GetDrain(); drain != nil {
		a.earliest = drain.GetStartedAt().AsTime()
		if drain.GetReason() == machinepb.Drain_REASON_IMPAIRED {
			a.earliest = a.earliest.Add(-noticeTime) // The fault came first.
		}
	}
	return a
}

func describeOff(m *inventory.Machine, now time.Time) *deploymentpb.Cause {
	cause := &deploymentpb.Cause{Kind: deploymentpb.CauseMachineOff, Title: "Machine " + m.Name + " is off."}
	since := m.LostAt()
	if reported := m.Row.GetReportedAt(); reported != nil && reported.AsTime().After(since) {
		since = reported.AsTime()
	}
	if !since.IsZero() {
		cause.Since = timestamppb.New(since)
		cause.Title = fmt.Sprintf("Machine %s has been off for %s.", m.Name, inWords(now.Sub(since)))
	}
	const switchOn = "Switch it on, or check its network. If it is gone for good, "
	switch {
	case m.Drained() && awaitsResume(m.Row.GetDrain()):
		cause.Planned = true
		cause.Remedy = fmt.Sprintf(`It was drained. Switch it on, and run "waypoint machine resume %s".`, m.Name)
		cause.Advice = adviseResuming("It was drained. Switch it on, and then resume it.")
	case m.Drained() && now.Sub(since) < rebootTime && !m.Row.GetDrain().IsAutomatic():
		cause.Planned = true
		cause.Remedy = "Wait if it is restarting, and otherwise switch it on. It gets its work back automatically."
	case wasShortOfMemory(m.Row, now):
		cause.Title = "Machine " + m.Name + " was short of memory, and does not respond."
		cause.Remedy = "Wait a few minutes, and otherwise restart it. Then limit the memory of its largest app."
	case m.Row == nil:
		cause.Remedy = switchOn + `see "waypoint help troubleshooting".`
	default:
		replace := "waypoint machine replace " + m.Name + " USER@HOST"
		cause.Remedy = switchOn + `run "` + replace + `".`
		cause.Advice = &deploymentpb.Advice{Note: switchOn + "replace it.", Command: replace}
	}
	return cause
}

// describeRebuild says what the cluster does by itself about the data on a machine that has failed, or returns "".
func describeRebuild(m *inventory.Machine, now time.Time) string {
	const rebuilds = "the cluster rebuilds its copies and members on other machines, as far as these have room."
	switch {
	case m.RebuildAt.IsZero():
		return ""
	case m.RebuildObstacle != "":
		return "After " + m.RebuildObstacle + ", " + rebuilds
	case now.Before(m.RebuildAt):
		return "In " + inWords(m.RebuildAt.Sub(now)) + ", " + rebuilds
	}
	return "Meanwhile, " + rebuilds
}

// wasShortOfMemory reports whether a machine as a whole has recently run out of memory, or nearly so.
func wasShortOfMemory(m *machinepb.Machine, now time.Time) bool {
	if m.GetFacts().LacksMemory() && now.Sub(m.GetReportedAt().AsTime()) < stallTime {
		return true
	}
	isShortage := func(i *machinepb.Incident) bool {
		isRecent := now.Sub(i.GetAt().AsTime()) < stallTime
		return isRecent && i.GetResource() == machinepb.Incident_RESOURCE_MEMORY && i.GetLimit() == 0
	}
	return slices.ContainsFunc(m.GetFacts().GetIncidents(), isShortage)
}

func describeDrain(m *inventory.Machine, now time.Time) *deploymentpb.Cause {
	drain := m.Row.GetDrain()
	remedy := `Wait. "waypoint machine list" shows the progress.`
	inspect := []deploymentpb.Advice_Action{deploymentpb.Advice_ACTION_INSPECT}
	advice := &deploymentpb.Advice{Note: "Wait. The machine's page shows the progress.", Actions: inspect}
	var what string
	switch {
	case drain.GetPhase() == machinepb.Drain_PHASE_RESUMING:
		what = "is getting its work back"
	case drain.GetReason() == machinepb.Drain_REASON_UPGRADE:
		what = "is being upgraded"
	case drain.GetPatch():
		what = "is being patched"
	case drain.GetReason() == machinepb.Drain_REASON_REBOOT:
		what = "is about to reboot"
	case drain.GetReason() == machinepb.Drain_REASON_SHUTDOWN:
		what = "is shutting down"
	case drain.GetPhase() == machinepb.Drain_PHASE_DRAINING:
		what = "is being drained"
	default:
		what = "has been drained for " + inWords(now.Sub(drain.GetPhaseAt().AsTime()))
		remedy = fmt.Sprintf(`Run "waypoint machine resume %s" to give it its work back.`, m.Name)
		advice = adviseResuming("")
	}
	return &deploymentpb.Cause{
		Kind:    deploymentpb.CauseMachineDrained,
		Since:   drain.GetStartedAt(),
		Planned: true,
		Title:   "Machine " + m.Name + " " + what + ".",
		Remedy:  remedy,
		Advice:  advice,
	}
}

func adviseResuming(note string) *deploymentpb.Advice {
	actions := []deploymentpb.Advice_Action{deploymentpb.Advice_ACTION_RESUME_MACHINE}
	return &deploymentpb.Advice{Note: note, Actions: actions}
}

// awaitsResume reports whether only an admin ends a drain.
func awaitsResume(drain *machinepb.Drain) bool {
	return drain.GetReason() == machinepb.Drain_REASON_MANUAL || drain.GetStays()
}

// inWords rounds a duration down to one unit: "3 minutes".
func inWords(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Minute:
		return "less than a minute"
	case d < 2*time.Hour:
		return amount.Count(int(d/time.Minute), "minute")
	case d < 2*day:
		return amount.Count(int(d/time.Hour), "hour")
	}
	return amount.Count(int(d/day), "day")
}
