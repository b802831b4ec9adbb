package handover

import (
	"slices"

	"waypoint/api/copiespb"
)

// Damage only decides which machine writes next, never with which round. A damaged machine may have the only copy of a
// confirmed write, and can still send it: a difference has only the files that have changed.

// The degrees of damage, from best to worst.
const (
	sound = iota
	damagedSnapshots
	damagedFiles
)

// damage returns the worst damage that a machine would have as the writer of a group. A machine without a copy would
// get its files from the others, and so counts like the worst of them.
func (w World) damage(group []*copiespb.Volume, machine string) (worst int) {
	if w.BeforeVersion6 {
		return sound
	}
	for _, v := range group {
		for _, h := range v.GetHolders() {
			d := v.Damage(h.GetMachine())
			counts := d != nil && (h.GetMachine() == machine || v.Holder(machine) == nil)
			if counts && !d.GetOnlySnapshots() {
				return damagedFiles
			}
			if counts {
				worst = damagedSnapshots
			}
		}
	}
	return worst
}

// isWorseThanAnother reports whether a machine that could write to a group has less damage than the given one.
func (w World) isWorseThanAnother(group []*copiespb.Volume, machine string) bool {
	own := w.damage(group, machine)
	isBetter := func(m Machine) bool { return w.damage(group, m.Name) < own && w.mayWrite(group, m.Name) }
	return own != sound && slices.ContainsFunc(w.Machines, isBetter)
}

// sounderHome returns a machine with less damage than the home of a group, to which the group can go now, or "".
func (w World) sounderHome(group []*copiespb.Volume) string {
	home := Home(group[0])
	own := w.damage(group, home)
	if own == sound || w.machine(home).Down {
		return ""
	}
	for _, m := range w.writers(group) {
		stays := func(v *copiespb.Volume) bool { return !w.mayAvoidDamage(v, m.Name) }
		if m.Working && w.damage(group, m.Name) < own && !slices.ContainsFunc(group, stays) {
			return m.Name
		}
	}
	return ""
}

// mayAvoidDamage reports whether a volume can be sent to a machine with a current copy, because its home is damaged.
func (w World) mayAvoidDamage(v *copiespb.Volume, to string) bool {
	isCurrent := v.Holder(to) != nil && (slices.Contains(v.GetConfirmers(), to) || to == v.GetWriter())
	if v.GetPhase() != handingOver {
		return v.GetPhase() == active && isCurrent
	}
	// A stalled handover has returned to the only machine that has its round, and must end there.
	h := v.GetHandover()
	mayHaveStalled := w.Now.Sub(h.GetStartedAt().AsTime()) >= stallLimit
	return isCurrent && !mayHaveStalled && (h.GetReason() == forMove || h.GetReason() == forTakeover)
}

// mayNeedEachCopy reports whether any copy of a volume may have the last good bytes of a file.
func (w World) mayNeedEachCopy(v *copiespb.Volume) bool {
	hasDiffered := func(h *copiespb.Holder) bool { return h.GetHolding().GetIntegrity().GetDifferingPath() != "" }
	return !w.BeforeVersion6 && (v.Damage(v.GetWriter()) != nil || slices.ContainsFunc(v.GetHolders(), hasDiffered))
}
