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

// isGivenUp reports whether a holder no longer counts as one of a volume's copies. A machine whose Docker has failed
// may well go on confirming writes.
func (w World) isGivenUp(v *copiespb.Volume, name string) bool {
	return w.machine(name).GivenUp && name != v.GetWriter() && !slices.Contains(v.GetConfirmers(), name)
}

// addHolders gives a volume as many holders as its options ask for, as far as there are machines. It adds further ones
// to take the place of a holder that is given up, or that shares its zone with another.
func (w World) addHolders(v *copiespb.Volume, workspace []*copiespb.Volume) {
	if v.GetPhase() == handingOver || w.Down(v, v.GetWriter()) {
		return
	}

	copies := int(v.GetOptions().GetCopies())
	candidates := slices.DeleteFunc(w.byPreference(v, workspace), func(m Machine) bool {
		return !m.Storable || m.Down || isNameTaken(v, m.Name) || v.Holder(m.Name) != nil
	})
	for len(candidates) > 0 {
		counted := slices.DeleteFunc(keepers(v), func(name string) bool { return w.isGivenUp(v, name) })

		// The volume can do without such a further copy, so that must burden no machine.
		if len(keepers(v)) >= copies {
			candidates = slices.DeleteFunc(candidates, func(m Machine) bool { return m.Emptied || !w.fitsStore(m, v) })
		}
		best := w.nextHolder(v, workspace, counted, candidates)
		if best < 0 || (len(counted) >= copies && !w.addsZone(v, workspace, counted, candidates[best])) {
			return
		}

		w.reserve(candidates[best].Name, v)
		addHolder(v, candidates[best].Name)
		candidates = slices.Delete(candidates, best, best+1)
	}
}

// nextHolder returns the index of the candidate that best joins some holders, or -1. The candidates must be in the
// order of preference, which only a zone without a holder overrules.
func (w World) nextHolder(v *copiespb.Volume, workspace []*copiespb.Volume, holders []string, candidates []Machine) int {
	if len(candidates) == 0 {
		return -1
	}

	rules := w.rules(append(w.Group(workspace, v), v))
	isAsSuitable := func(m Machine) bool { return m.Traits.Matches(rules) || !candidates[0].Traits.Matches(rules) }
	return max(0, slices.IndexFunc(candidates, func(m Machine) bool {
		return w.isInNewZone(m, holders) && isAsSuitable(m) && (v.Holder(m.Name) != nil || w.fitsStore(m, v))
	}))
}

// isInNewZone reports whether a machine is in a zone that none of the others is in.
func (w World) isInNewZone(m Machine, others []string) bool {
	return m.Zone != "" && !slices.ContainsFunc(others, func(name string) bool { return w.machine(name).Zone == m.Zone })
}

// addsZone reports whether a volume that has all its holders would be in one more zone, if a machine took the place of
// one of them.
func (w World) addsZone(v *copiespb.Volume, workspace []*copiespb.Volume, holders []string, m Machine) bool {
	// One copy moves at a time, and only while all are well.
	isWell := v.GetPhase() == active && len(v.GetConfirmers())+1 == len(holders)
	if !isWell || len(holders) != int(v.GetOptions().GetCopies()) {
		return false
	}

	sharesZone := func(name string) bool {
		m := w.machine(name)
		return m.Zone != "" && !w.isInNewZone(m, without(slices.Clone(holders), name))
	}
	suits := m.Traits.Matches(w.rules(append(w.Group(workspace, v), v)))
	return suits && w.isInNewZone(m, holders) && slices.ContainsFunc(holders, sharesZone)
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

	// A copy that is still on its way stays if it is in a zone of its own. The others then wait for it.
	lags := func(name string) bool { return name != v.GetWriter() && !slices.Contains(v.GetConfirmers(), name) }
	candidates := slices.DeleteFunc(w.byPreference(v, workspace), func(m Machine) bool {
		return m.Name == v.GetWriter() || !slices.Contains(w.answering(v), m.Name) || w.isGivenUp(v, m.Name)
	})
	slices.SortStableFunc(candidates, func(a, b Machine) int { return trueFirst(!lags(a.Name), !lags(b.Name)) })
	staying := []string{v.GetWriter()}
	for len(staying) < copies && len(candidates) > 0 {
		best := w.nextHolder(v, workspace, staying, candidates)
		staying = append(staying, candidates[best].Name)
		candidates = slices.Delete(candidates, best, best+1)
	}
	if len(staying) < copies || slices.ContainsFunc(staying, lags) {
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
