package handover

import (
	"slices"

	"waypoint/api/copiespb"
	"waypoint/errs"
)

// maxLeap is by how many generations a machine may be ahead of the servers. It keeps the counter from overflowing.
const maxLeap = 1 << 32

// Report records what a machine has of a volume. It changes v.
func (w World) Report(v *copiespb.Volume, machine string, holding *copiespb.Holding) error {
	holder := v.Holder(machine)
	if holder == nil {
		return errs.New(errs.NotFound, "machine %s does not hold volume %s", machine, v.GetId())
	}
	if holding.GetDeleted() && (v.GetRemoved() || holder.GetLeaving()) {
		Forget(v, machine)
		return nil
	}
	known := max(holding.GetGeneration(), holding.GetRound().GetGeneration())
	switch {
	case known > v.GetGeneration()+maxLeap:
		return errs.New(errs.Invalid, "volume %s cannot have the generation %d", v.GetId(), known)
	case holding.GetGeneration() < holder.GetHolding().GetGeneration():
		return nil // A newer report has overtaken this one.
	}
	holder.Holding = holding
	// Nobody takes a round of a generation before its handover is over.
	roundTooEarly := v.GetPhase() == handingOver && holding.GetRound().GetGeneration() == v.GetGeneration()
	if (known > v.GetGeneration() || roundTooEarly) && !v.GetRemoved() {
		w.recover(v, known)
	}
	if Current(v, machine) != nil {
		v.Deposed = without(v.Deposed, machine)
	}
	if machine == v.GetWriter() && v.GetPhase() != handingOver {
		noteSnapshots(v, Current(v, machine))
	}
	return nil
}

// recover starts the handover after a machine has shown that the servers have forgotten generations up to known.
func (w World) recover(v *copiespb.Volume, known uint64) {
	home := Home(v)
	v.Snapshots = slices.DeleteFunc(v.Snapshots, awaitsLastRound)
	v.Generation = known
	setConfirmers(v, nil, 0)
	w.begin(v, forRecovery, home)
}

// noteSnapshots records which snapshots the writer has taken, and drops those that it lacks.
func noteSnapshots(v *copiespb.Volume, report *copiespb.Holding) {
	for _, taken := range report.GetTaken() {
		s := v.Snapshot(taken.GetId())
		if s != nil && s.GetRound() == nil && s.GetClone() == nil {
			s.Round = taken.GetRound()
		}
	}
	for _, clone := range report.GetClones() {
		s := v.Snapshot(clone.GetId())
		if s.IsOpenClone() && s.GetClone().GetSealed() {
			s.Round = clone.GetRound()
		}
	}
	v.Snapshots = slices.DeleteFunc(v.Snapshots, func(s *copiespb.Snapshot) bool {
		return slices.Contains(report.GetLostSnapshots(), s.GetId())
	})
}

// SetConfirmers sets the confirmers of a volume for its writer, unless they were set since the writer has read them.
// It changes v.
func SetConfirmers(v *copiespb.Volume, machine string, req *copiespb.SetConfirmersRequest) error {
	writes := machine == v.GetWriter() && v.Holder(machine) != nil && v.GetPhase() != handingOver
	if !writes || req.GetGeneration() != v.GetGeneration() {
		return errs.New(errs.Conflict, "machine %s does not write to volume %s in generation %d",
			machine, v.GetId(), req.GetGeneration())
	}
	if req.GetConfirmersVersion() != v.GetConfirmersVersion() {
		return nil
	}
	for _, name := range req.GetConfirmers() {
		isCopy := name != machine && slices.Contains(keepers(v), name)
		if !isCopy && !slices.Contains(v.GetConfirmers(), name) {
			return errs.New(errs.Invalid, "machine %s keeps no copy of volume %s", name, v.GetId())
		}
	}
	setConfirmers(v, slices.Compact(slices.Sorted(slices.Values(req.GetConfirmers()))), req.GetAcks())
	v.ConfirmersVersion++
	return nil
}

// Placed records that the swarm sends the apps of a volume to a node, which was the writer in a generation. After a
// late call for an older generation, nobody knows where the swarm sends them. Placed changes v.
func (w World) Placed(v *copiespb.Volume, generation uint64, node string) {
	hasFiles := v.GetPhase() == starting || v.GetPhase() == active
	if generation != v.GetGeneration() || !hasFiles {
		v.PlacedNode = ""
		return
	}
	v.PlacedNode = node
	if v.GetPhase() == starting {
		w.enter(v, active)
	}
}

// Distrust empties the confirmers of a volume whose row may be old, as after a restore of the servers. It changes v.
func Distrust(v *copiespb.Volume) {
	setConfirmers(v, nil, 0)
	// The machines may have seen versions that the row has forgotten.
	v.ConfirmersVersion += maxLeap
	v.PlacedNode = ""
	// A machine that was to delete its copy may have the newest files by now.
	for _, h := range v.GetHolders() {
		h.Leaving = false
	}
}
