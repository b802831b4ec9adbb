// Package handover decides about volumes with copies: which machine writes, when another one takes over and from which
// copy, and which machines keep a volume. All decisions are pure functions of the volumes' rows and of a World.
//
// No confirmed write is lost even if a World is wrong about which machines are up. That rests on three rules: a
// generation has one writer, only that writer sets the confirmers, and the next writer begins either with the old
// writer's last round or with the newest round among confirmers that have refused the old generation. Those must be so
// many that each confirmed write is on one of them.
//
// It must not know the state's tables, nor how machines take and send rounds.
package handover

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/internal/placement"
)

// Short names for the phases of a volume and the reasons of a handover.
const (
	handingOver = copiespb.Volume_PHASE_HANDOVER
	opening     = copiespb.Volume_PHASE_OPENING
	starting    = copiespb.Volume_PHASE_STARTING
	active      = copiespb.Volume_PHASE_ACTIVE

	forMove     = copiespb.Handover_REASON_MOVE
	forTakeover = copiespb.Handover_REASON_TAKEOVER
	forForced   = copiespb.Handover_REASON_FORCED
	forRestore  = copiespb.Handover_REASON_RESTORE
	forRecovery = copiespb.Handover_REASON_RECOVERY
)

// World is what the decisions depend on besides the volumes.
type World struct {
	Now time.Time
	// BeforeVersion6 is true until version 6 of the node protocol is active. Until then, all decisions must be those of
	// release 0.3.
	BeforeVersion6 bool
	// BeforeVersion7 is the same for version 7, and release 0.4.
	BeforeVersion7 bool
	// BeforeVersion10 is the same for version 10, and release 0.7.
	BeforeVersion10 bool
	// ToleratesTwo is true if a confirmed write should survive the loss of any two machines.
	ToleratesTwo bool
	// Machines are the registered machines, sorted by name.
	Machines []Machine
	// Mounted has the IDs of the volumes that a deployment mounts.
	Mounted map[string]bool
	// Needs has, for each deployment that serves or is about to, the IDs of the volumes that it mounts.
	Needs [][]string
	// TiedBy says by volume ID which plain volume or directory keeps an app of that volume on its machine.
	TiedBy map[string]string
	// Placement has by volume ID the rules that the apps of that volume have for their machine.
	Placement map[string][]string
	// Demands has an item for each app.
	Demands []Demand
	// Memory, unless it is nil, returns the memory of the machines by their names. It is a function because it depends
	// on all apps of the cluster, and few decisions need it.
	Memory func() map[string]Space
}

// Machine is a registered machine.
type Machine struct {
	Name     string
	Storable bool // it can have a store
	Down     bool // the leader has no contact with it
	Lost     bool // it has been down for long enough for a takeover
	GivenUp  bool // it has failed for so long that other machines get copies in the place of its own
	Emptied  bool // its drain asks all containers to leave
	Working  bool // it can take work: it is not drained, and its runner is attached
	Spare    bool // it leads the swarm, and so should write to no volume
	Holds    int  // how many volumes it keeps
	Writes   int  // how many volumes it writes to
	Store    Space
	Zone     string // empty if it has no such label
	Traits   placement.Machine
	// Unreached are the machines to which it cannot send a round.
	Unreached []string
	// Finishing says that its drain waits for a scheduled run of the workspace, which a move would cut off.
	Finishing bool
}

// machine returns a machine by its name. One that is not registered is lost.
func (w World) machine(name string) Machine {
	at := slices.IndexFunc(w.Machines, func(m Machine) bool { return m.Name == name })
	if at < 0 {
		return Machine{Name: name, Down: true, Lost: true}
	}
	return w.Machines[at]
}

// Down reports whether a machine cannot answer for a volume. A machine that is no holder never can, even if it has the
// name of a removed holder.
func (w World) Down(v *copiespb.Volume, name string) bool {
	return v.Holder(name) == nil || w.machine(name).Down || w.hangs(v, name)
}

// Lost reports whether nobody waits any longer for a machine to answer for a volume.
func (w World) Lost(v *copiespb.Volume, name string) bool {
	return v.Holder(name) == nil || w.machine(name).Lost || w.hangs(v, name)
}

func (w World) hangs(v *copiespb.Volume, name string) bool { return !w.BeforeVersion6 && v.Hangs(name) }

func (w World) now() *timestamppb.Timestamp { return timestamppb.New(w.Now) }

// age returns how long a volume has been in its phase.
func (w World) age(v *copiespb.Volume) time.Duration { return w.Now.Sub(v.GetPhaseAt().AsTime()) }

func (w World) enter(v *copiespb.Volume, phase copiespb.Volume_Phase) {
	v.Phase = phase
	v.PhaseAt = w.now()
}

// Home returns the machine that writes to a volume, or that will write when the volume's handover is over.
func Home(v *copiespb.Volume) string {
	if v.GetPhase() == handingOver {
		return v.GetHandover().GetTo()
	}
	return v.GetWriter()
}

// Tie returns what keeps a group on its machine, or "".
func (w World) Tie(group []*copiespb.Volume) string {
	for _, v := range group {
		if tie := w.TiedBy[v.GetId()]; tie != "" {
			return tie
		}
	}
	return ""
}

// rules returns the rules that a machine must match to run the apps of all these volumes.
func (w World) rules(group []*copiespb.Volume) (all []string) {
	for _, v := range group {
		all = append(all, w.Placement[v.GetId()]...)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// Confinement describes the placement of a group's apps if no other machine than its home matches it. Otherwise it
// returns "".
func (w World) Confinement(group []*copiespb.Volume) string {
	rules := w.rules(group)
	isAlternative := func(m Machine) bool { return m.Name != Home(group[0]) && m.Storable && m.Traits.Matches(rules) }
	if len(rules) == 0 || slices.ContainsFunc(w.Machines, isAlternative) {
		return ""
	}
	return placement.Describe(rules)
}

// Current returns what a machine has reported in a volume's present generation, or nil.
func Current(v *copiespb.Volume, machine string) *copiespb.Holding {
	holding := v.Holder(machine).GetHolding()
	if holding.GetGeneration() != v.GetGeneration() {
		return nil
	}
	return holding
}

// Broken reports whether the writer of a volume has said that it cannot write.
func Broken(v *copiespb.Volume) bool { return Current(v, v.GetWriter()).GetBroken() }

// hasRound reports whether a machine has the round with which the next writer of a volume begins.
func hasRound(v *copiespb.Volume, machine string) bool {
	round := v.GetHandover().GetRound()
	return round != nil && Current(v, machine).GetRound().Compare(round) == 0
}

// isUnused reports whether a volume is so new that no app can have written to it, and no copy has a round.
func isUnused(v *copiespb.Volume) bool {
	hasAnyRound := func(h *copiespb.Holder) bool { return h.GetHolding().GetRound() != nil }
	return v.GetPhase() == opening && v.GetBase() == nil && !slices.ContainsFunc(v.GetHolders(), hasAnyRound)
}

func cloneAll(volumes []*copiespb.Volume) []*copiespb.Volume {
	clones := make([]*copiespb.Volume, len(volumes))
	for i, v := range volumes {
		clones[i] = proto.CloneOf(v)
	}
	return clones
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(names, func(other string) bool { return other == name })
}
