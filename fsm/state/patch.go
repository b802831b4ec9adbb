package state

import "waypoint/api/machinepb"

func patchRoundTable() *table[*machinepb.PatchRound] {
	return &table[*machinepb.PatchRound]{
		name: "patch_round",
		id:   func(k key, _ *machinepb.PatchRound) key { return k.str("round") },
	}
}

// PatchRound returns the current or the last round of patching, or nil.
func (tx *Tx) PatchRound() *machinepb.PatchRound {
	return tx.tables.patchRound.get(tx, key{}.str("round"))
}

// PatchFailure returns the failure that keeps windows from starting rounds, or nil. It outlives its machine, because
// the same updates may break the next one.
func (tx *Tx) PatchFailure() *machinepb.PatchFailure { return tx.PatchRound().GetFailure() }

// DrainBeforePatch returns the machine whose drain must end before the named machine is patched, or nil. A machine
// that a failure has left drained can be patched again as it is.
func (tx *Tx) DrainBeforePatch(name string) *machinepb.Machine {
	holder := tx.MachineWithDrain()
	drain := holder.GetDrain()
	staysDrained := drain.GetReason() == machinepb.Drain_REASON_MANUAL && drain.GetPhase() != machinepb.Drain_PHASE_RESUMING
	if staysDrained && holder.GetName() == name && tx.PatchFailure().GetMachine() == name {
		return nil
	}
	return holder
}
