package handover

import (
	"cmp"
	"slices"

	"waypoint/api/copiespb"
)

// keepers returns the names of the holders of a volume that are not leaving.
func keepers(v *copiespb.Volume) (names []string) {
	for _, h := range v.GetHolders() {
		if !h.GetLeaving() {
			names = append(names, h.GetMachine())
		}
	}
	return names
}

// isNameTaken reports whether a volume still counts on a removed machine of that name. A successor must not become a
// holder until then, because its empty or incomplete copy would pass for that of the removed machine.
func isNameTaken(v *copiespb.Volume, name string) bool {
	return v.Holder(name) == nil && (v.GetWriter() == name || slices.Contains(v.GetConfirmers(), name))
}

func addHolder(v *copiespb.Volume, name string) {
	if v.Holder(name) != nil {
		return
	}
	v.Holders = append(v.Holders, &copiespb.Holder{Machine: name})
	slices.SortFunc(v.Holders, func(a, b *copiespb.Holder) int { return cmp.Compare(a.GetMachine(), b.GetMachine()) })
}

// Forget takes a machine that is removed, or has deleted its copy, out of a volume. It stays a confirmer, because only
// the writer knows when the other confirmers have all that this one has confirmed. Forget changes v.
func Forget(v *copiespb.Volume, machine string) {
	v.Holders = slices.DeleteFunc(v.Holders, func(h *copiespb.Holder) bool { return h.GetMachine() == machine })
	v.Deposed = without(v.Deposed, machine)
}

// addHolders gives a volume as many holders as its options ask for, as far as there are machines. A holder that is
// down is not replaced until it is removed.
func (w World) addHolders(v *copiespb.Volume, workspace []*copiespb.Volume) {
	if v.GetPhase() == handingOver || w.Down(v, v.GetWriter()) {
		return
	}
	for _, m := range w.byPreference(v, workspace) {
		fits := m.Storable && !m.Down && !isNameTaken(v, m.Name)
		if fits && len(keepers(v)) < int(v.GetOptions().GetCopies()) {
			addHolder(v, m.Name)
		}
	}
}

// dismissHolders asks the holders beyond those that a volume needs to leave, once enough others have current copies.
func (w World) dismissHolders(v *copiespb.Volume, workspace []*copiespb.Volume) {
	copies := max(int(v.GetOptions().GetCopies()), 1)
	if v.GetPhase() != active || len(keepers(v)) <= copies || w.Down(v, v.GetWriter()) || Broken(v) {
		return
	}
	if w.mayNeedEachCopy(v) {
		return
	}
	staying := []string{v.GetWriter()}
	for _, m := range w.byPreference(v, workspace) {
		confirms := slices.Contains(v.GetConfirmers(), m.Name) && slices.Contains(w.answering(v), m.Name)
		if confirms && len(staying) < copies {
			staying = append(staying, m.Name)
		}
	}
	if len(staying) < copies {
		return
	}
	for _, h := range v.GetHolders() {
		if !slices.Contains(staying, h.GetMachine()) && !slices.Contains(v.GetDeposed(), h.GetMachine()) {
			h.Leaving = true
		}
	}
}

// byPreference sorts the machines by how well they suit as holders of a volume. The best ones can run the volume's
// apps. Next come those that keep the other volumes with the same writer, because these can then move together without
// a full copy. Then come those whose stores have room.
func (w World) byPreference(v *copiespb.Volume, workspace []*copiespb.Volume) []Machine {
	mates := func(m Machine) (count int) {
		for _, other := range workspace {
			if other != v && Home(other) == Home(v) && slices.Contains(keepers(other), m.Name) {
				count++
			}
		}
		return count
	}
	rules := w.rules(append(w.Group(workspace, v), v))
	list := slices.Clone(w.Machines)
	slices.SortStableFunc(list, func(a, b Machine) int {
		return cmp.Or(
			trueFirst(a.Traits.Matches(rules), b.Traits.Matches(rules)),
			cmp.Compare(mates(b), mates(a)),
			trueFirst(w.fitsStore(a, v), w.fitsStore(b, v)),
			trueFirst(!a.Emptied, !b.Emptied),
			cmp.Compare(a.Holds, b.Holds),
		)
	})
	return list
}
