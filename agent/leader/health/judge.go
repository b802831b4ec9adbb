package health

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/internal/clock"
)

const (
	// A machine is down after downAfter without a sign of life. It is lost after witnessedAfter if other machines miss
	// it too, and after lostAfter if none can tell.
	downAfter      = 3 * time.Second
	witnessedAfter = 4 * time.Second
	lostAfter      = 7 * time.Second

	// A link is in doubt after doubtfulMisses, which a lost packet does not cause. It is broken after brokenMisses, which
	// a pause of 2 s does not cause.
	doubtfulMisses = 2
	brokenMisses   = 4
	// slowMisses is how long a machine whose packets arrive may be too busy to finish an exchange.
	slowMisses = 30
	// unheardAfter is a silence that only a failure explains, since the leader asks again after askAfter.
	unheardAfter = time.Second

	// holdTime is how long an impairment outlasts its evidence, so that a link that flaps does not upset the swarm.
	holdTime = 15 * time.Second
	// returnTime is how long a machine that was down may take to reach the others, and swarmReturnTime to be in the swarm.
	returnTime      = 20 * time.Second
	swarmReturnTime = 90 * time.Second
	// joinTime is how long a new machine may take to be set up.
	joinTime = 15 * time.Minute
	// lastRoundTime is how long a machine that is drained for a fault may take to hand its volumes over.
	lastRoundTime = 6 * time.Second
	// stepDownTime is how long the swarm's leader may take to pass its role on, before it is isolated.
	stepDownTime = 4 * time.Second
)

// World is all that Judge goes by.
type World struct {
	// Now is when the evidence was gathered. All durations end then, however late it is judged.
	Now      time.Time
	Machines []Machine
	// BeforeVersion10 is true while servers of release 0.7 may read the conditions, and know fewer causes.
	BeforeVersion10 bool
	// PassesLead is true while a job makes the spare the leader of the swarm.
	PassesLead bool
}

// Machine is what the leader knows of a machine.
type Machine struct {
	Row *machinepb.Machine
	// Observation is nil if the machine service does not answer the leader, or has release 0.6.
	Observation *linkpb.Observation
	// Silence is how long neither its server nor its service has answered the leader.
	Silence time.Duration
	// MayBeBooting is true if all machines were off, and this one has not answered since.
	MayBeBooting bool
	// SinceLastFault is the time since Judge has last set IsEvident.
	SinceLastFault time.Duration
	// Leads is true for the leader's own machine, and Evacuating for one whose containers have to leave it.
	Leads, Evacuating bool
	// Manages is true if its Docker engine is a manager of the swarm.
	Manages bool
	// Work is a function because it depends on all projects, and few decisions need it.
	Work func() Work
}

func (m Machine) name() string { return m.Row.GetName() }

// leadsSwarm goes by the record while the machine does not answer.
func (m Machine) leadsSwarm() bool {
	if m.Observation == nil {
		return m.Row.GetLeadsSwarm()
	}
	return m.Observation.GetLeadsSwarm()
}

// Condition is the state of one machine. The zero value is healthy.
type Condition struct {
	// Silent is true if no machine reaches it, and Lost if that has lasted for long enough for a failover.
	Silent, Lost bool
	// CannotHandOver is true if it is so impaired that its volumes must fail over as if it were lost.
	CannotHandOver bool
	// Impairment is nil unless a part of the machine fails. IsEvident is false if it only lasts from an earlier look.
	Impairment *machinepb.Impairment
	IsEvident  bool
}

// Judge returns the conditions by the names of the machines. It does not change its argument.
func Judge(w World) map[string]Condition {
	conditions := map[string]Condition{}
	for _, m := range w.Machines {
		conditions[m.name()] = w.judgeContact(m)
	}

	found := w.findImpairments()
	for _, m := range w.Machines {
		condition := conditions[m.name()]
		if !isAcquitted(m, found) {
			condition.Impairment, condition.IsEvident = applyHysteresis(m, found[m.name()], condition.Silent)
		}
		if condition.Impairment.IsOfLink() {
			condition.Impairment.Isolates = !w.mayStepDown(m)
		}
		condition.CannotHandOver = w.cannotHandOver(m, condition.Impairment)
		conditions[m.name()] = condition
	}
	return conditions
}

// witnesses returns what the other machines see of one, outside of the mesh or in it.
func (w World) witnesses(of Machine, inMesh bool) (contacts []*linkpb.Contact) {
	for _, m := range w.Machines {
		for _, c := range m.Observation.GetContacts() {
			if c.GetMachine() == of.name() && c.GetInMesh() == inMesh {
				contacts = append(contacts, c)
			}
		}
	}
	return contacts
}

// judgeContact says whether a machine is silent or lost. It is neither while any other machine reaches it.
func (w World) judgeContact(m Machine) Condition {
	if m.Silence < downAfter {
		return Condition{}
	}

	witnesses := w.witnesses(m, false)
	if slices.ContainsFunc(witnesses, reaches) {
		return Condition{}
	}

	mayReach := func(c *linkpb.Contact) bool { return c.GetMisses() < doubtfulMisses }
	limit := witnessedAfter
	if len(witnesses) == 0 {
		limit = lostAfter
	}
	isOverdue := m.Silence >= limit && !m.MayBeBooting
	return Condition{Silent: true, Lost: isOverdue && (m.Row.GetLost() || !slices.ContainsFunc(witnesses, mayReach))}
}

func reaches(c *linkpb.Contact) bool {
	// A probe that has only just begun has no misses either.
	hasNoMisses := c.GetMisses() == 0 && !c.GetStarting()
	return hasNoMisses || c.GetAnswer() == linkpb.Contact_ANSWER_SMALL || c.GetOnlyOldConnections()
}

// mayBeOff reports whether nobody hears from a machine. A new leader counts its silence only from the election, while
// the other machines have missed it for longer, and must not take that for broken links.
func (w World) mayBeOff(m Machine) bool {
	return m.Silence >= unheardAfter && !slices.ContainsFunc(w.witnesses(m, false), reaches)
}

// findImpairments returns the impairments for which there is evidence now, by the names of their machines.
func (w World) findImpairments() map[string]*machinepb.Impairment {
	found := map[string]*machinepb.Impairment{}
	var sound []Machine // Only a link between two of these is a fault of its own.
	absent := 0
	for _, m := range w.Machines {
		fault := w.ownFault(m)
		isExcused := w.isExcused(m)
		switch {
		case fault != nil && !isExcused && !isInMaintenance(m):
			found[m.name()] = fault
			absent++
		case fault != nil, w.mayBeOff(m):
			absent++
		case !isExcused:
			sound = append(sound, m)
		}
	}

	minority := (len(w.Machines) - 1) / 2
	ends, hasBrokenLinks := chooseEnds(sound, minority-absent)
	for _, m := range sound {
		switch {
		case ends[m.name()] != nil:
			found[m.name()] = ends[m.name()]
		case hasBrokenLinks: // They explain the other symptoms.
		case w.isMissedBySwarm(m):
			found[m.name()] = &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_SWARM}
		case w.lacksEgress(m):
			found[m.name()] = &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_EGRESS}
		}
	}

	for _, impairment := range found {
		if w.BeforeVersion10 && impairment.GetCause() == machinepb.Impairment_CAUSE_CONNECTIONS {
			impairment.Cause = machinepb.Impairment_CAUSE_LINK
		}
	}
	return found
}

// lacksEgress reports whether the containers of a machine reach no other one, while all others have no such problem.
// Otherwise a firewall in between is more likely.
func (w World) lacksEgress(m Machine) bool {
	counts := map[linkpb.Observation_Egress]int{}
	for _, other := range w.Machines {
		counts[other.Observation.GetEgress()]++
	}

	isAlone := counts[linkpb.Observation_EGRESS_FAILS] == 1 && counts[linkpb.Observation_EGRESS_WORKS] > 0
	return m.Observation.GetEgress() == linkpb.Observation_EGRESS_FAILS && isAlone && !w.BeforeVersion10 && !isInMaintenance(m)
}

// mayStepDown reports whether the isolation of the swarm's leader still waits for a successor, whom its evacuation
// brings about. An election would take 20 s.
func (w World) mayStepDown(m Machine) bool {
	if !m.Row.GetLeadsSwarm() || m.Row.GetImpairment().GetIsolates() {
		return false
	}
	return !m.Evacuating || w.Now.Sub(takenOutAt(m)) < stepDownTime
}

// takenOutAt returns since when a machine is drained for its impairment. An admin may have drained it long before.
func takenOutAt(m Machine) time.Time {
	return clock.Later(m.Row.GetDrain().GetStartedAt().AsTime(), m.Row.GetImpairment().GetSince().AsTime())
}

// isExcused reports whether parts of a machine are expected to fail now, or whether it cannot be judged.
func (w World) isExcused(m Machine) bool {
	isJoining := m.Row.GetSpreadBootId() == "" && w.Now.Sub(m.Row.GetCreatedAt().AsTime()) < joinTime
	if !m.Row.GetFacts().GetObserves() || isJoining || m.MayBeBooting || m.Observation.GetBooting() {
		return true
	}

	// The others still miss a machine in the moment of its return, before that is recorded.
	if m.Row.GetDownSince() != nil && m.Row.GetImpairment() == nil {
		return true
	}

	drain := m.Row.GetDrain()
	if drain == nil || drain.GetPhase() == machinepb.Drain_PHASE_RESUMING {
		return w.Now.Sub(m.Row.GetRecoveredAt().AsTime()) < returnTime
	}
	switch drain.GetReason() {
	case machinepb.Drain_REASON_SHUTDOWN, machinepb.Drain_REASON_UPGRADE:
		return true
	case machinepb.Drain_REASON_REBOOT:
		return drain.GetPhase() == machinepb.Drain_PHASE_DRAINED
	}
	return false
}

// isInMaintenance reports whether an admin has drained a healthy machine, and may stop its programs now.
func isInMaintenance(m Machine) bool {
	drain := m.Row.GetDrain()
	isDrained := drain.GetReason() == machinepb.Drain_REASON_MANUAL && drain.GetPhase() == machinepb.Drain_PHASE_DRAINED
	return isDrained && m.Row.GetImpairment() == nil
}

// ownFault returns the impairment that a machine has whatever its links do, or nil.
func (w World) ownFault(m Machine) *machinepb.Impairment {
	shortage := m.Observation.GetShortage()
	if w.BeforeVersion10 {
		shortage = linkpb.Observation_SHORTAGE_UNSPECIFIED
	}

	// A shortage comes first, because the other parts fail in its wake.
	switch {
	case shortage == linkpb.Observation_SHORTAGE_MEMORY:
		return &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_MEMORY, Urgent: true}
	case shortage == linkpb.Observation_SHORTAGE_PROCESSES:
		return &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_PROCESSES, Urgent: true}
	case m.Observation.GetDisk() == linkpb.Observation_DISK_READ_ONLY:
		return &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_DISK_READ_ONLY, Urgent: true}
	case m.Observation.GetDisk() == linkpb.Observation_DISK_STALLS:
		return &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_DISK_STALLS, Urgent: true}
	case m.Observation.GetDocker() == linkpb.Observation_DOCKER_STOPPED:
		return &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_DOCKER_STOPPED, Urgent: true}
	case m.Observation.GetDocker() == linkpb.Observation_DOCKER_HANGS:
		return &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_DOCKER_HANGS}
	case !w.lacksService(m):
		return nil
	}

	// Without WireGuard in the kernel, the mesh has ended with the service.
	carriesMesh := m.Row.GetFacts().GetMesh() == "userspace"
	return &machinepb.Impairment{
		Cause: machinepb.Impairment_CAUSE_SERVICE, Isolates: carriesMesh, Urgent: carriesMesh || m.Work().Volumes > 0,
	}
}

// lacksService reports whether the other machines reach a machine, but not its service.
func (w World) lacksService(m Machine) bool {
	if m.Observation != nil {
		return false // The service has just answered the leader, so it is only slow.
	}

	witnesses := w.witnesses(m, false)
	isAnswered := func(c *linkpb.Contact) bool {
		return c.GetMisses() == 0 || c.GetAnswer() == linkpb.Contact_ANSWER_SMALL
	}
	findsOnlyKernel := func(c *linkpb.Contact) bool {
		return c.GetAnswer() != linkpb.Contact_ANSWER_UNSPECIFIED && c.GetMisses() >= brokenMisses && !c.GetStarting()
	}
	return !slices.ContainsFunc(witnesses, isAnswered) && slices.ContainsFunc(witnesses, findsOnlyKernel)
}

// isMissedBySwarm reports whether the swarm's leader should be in contact with a machine, and is not.
func (w World) isMissedBySwarm(m Machine) bool {
	isOnProbation := m.Row.GetDrain().IsAutomatic()
	isReturning := w.Now.Sub(m.Row.GetRecoveredAt().AsTime()) < swarmReturnTime
	if isInMaintenance(m) || (isReturning && !isOnProbation) {
		return false
	}

	// Docker reports the name with its domain if the machine is set up that way.
	isItsHost := func(host string) bool {
		short, _, _ := strings.Cut(host, ".")
		return strings.EqualFold(host, m.name()) || strings.EqualFold(short, m.name())
	}
	return slices.ContainsFunc(w.Machines, func(other Machine) bool {
		// A leader of the swarm that is cut off misses all others, and still says so for a while when it is back.
		isCutOff := other.Row.GetImpairment().GetIsolates()
		isJustBack := w.Now.Sub(other.Row.GetRecoveredAt().AsTime()) < returnTime
		return !isCutOff && !isJustBack && slices.ContainsFunc(other.Observation.GetSwarmMisses(), isItsHost)
	})
}

// recorded returns a machine's impairment as Judge has found it, or nil.
func recorded(m *machinepb.Machine) *machinepb.Impairment {
	impairment := proto.CloneOf(m.GetImpairment())
	if impairment != nil {
		impairment.Since = nil
		impairment.Overruled = false
	}
	return impairment
}

// applyHysteresis returns the impairment that a machine has, given the one for which there is evidence now.
func applyHysteresis(m Machine, found *machinepb.Impairment, isSilent bool) (_ *machinepb.Impairment, isEvident bool) {
	old := recorded(m.Row)
	if old == nil {
		return found, found != nil
	}

	// Links that lose many packets fail in turn, and in ever other ways.
	if old.IsOfLink() && found.IsOfLink() {
		old.Peers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(old.GetPeers(), found.GetPeers()))))
		old.Cause = min(old.GetCause(), found.GetCause())
		return old, true
	}

	// The swarm misses the machine in the wake of most other faults, and always while that is isolated.
	const ofSwarm = machinepb.Impairment_CAUSE_SWARM
	isAftermath := found.GetCause() == ofSwarm && old.GetCause() != ofSwarm

	// Lost packets also look like a service that hangs, now and then.
	isAmbiguous := found.GetCause() == machinepb.Impairment_CAUSE_SERVICE && old.IsOfLink()
	if found != nil && !isAftermath && !isAmbiguous {
		return found, true
	}

	// Nothing shows whether a machine that is off, or still boots, has been mended.
	isUnknown := isSilent || m.Observation.GetBooting()
	isHeld := m.SinceLastFault < holdTime && old.GetCause() != ofSwarm
	if isUnknown || isHeld {
		return old, isUnknown
	}
	return found, found != nil
}

// cannotHandOver reports whether a machine is drained for a fault, and its volumes must go on without its last rounds.
func (w World) cannotHandOver(m Machine, impairment *machinepb.Impairment) bool {
	if impairment == nil || !m.Evacuating {
		return false
	}

	switch impairment.GetCause() {
	case machinepb.Impairment_CAUSE_SERVICE, machinepb.Impairment_CAUSE_DOCKER_HANGS:
		return true
	case machinepb.Impairment_CAUSE_SWARM, machinepb.Impairment_CAUSE_EGRESS:
		return false // The rounds need neither.
	}
	reachesNobody := len(impairment.Unreached()) == len(w.Machines)-1
	if impairment.StopsPrograms() || reachesNobody || m.Row.GetLost() {
		return true
	}

	// The time begins when the impairment is recorded.
	isOverdue := m.Row.GetImpairment() != nil && w.Now.Sub(takenOutAt(m)) >= lastRoundTime
	return isOverdue && m.Work().Movable > 0
}
