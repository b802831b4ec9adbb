package handover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"waypoint/api/copiespb"
)

const (
	// stallLimit is how long a handover waits for its round to reach the next writer. Then the machine that has the
	// round becomes the writer, because the apps are down meanwhile.
	stallLimit = time.Minute
	// brokenPause is how long a new writer stays although it is broken. Without the pause, a volume that no machine can
	// open would go from one to the next as fast as they report.
	brokenPause = 10 * time.Second
)

// relocateIfDue moves a group off a machine that is lost, broken, damaged or being emptied, if that loses nothing.
func (w World) relocateIfDue(group []*copiespb.Volume) {
	home := Home(group[0])
	isRemoved := func(v *copiespb.Volume) bool { return v.Holder(home) == nil }
	if w.Tie(group) != "" && !slices.ContainsFunc(group, isRemoved) {
		return
	}
	var to string
	stalled := slices.IndexFunc(group, w.isStalled)
	switch {
	case slices.ContainsFunc(group, w.needsAnotherHome):
		isBlocked := func(v *copiespb.Volume) bool { return w.needsTakeover(v) && w.Obstacle(v) != "" }
		if !slices.ContainsFunc(group, isBlocked) {
			to = w.successor(group)
		}
	case stalled >= 0:
		source := group[stalled].GetHandover().GetSource()
		if w.mayWrite(group, source) {
			to = source
		}
	case w.machine(home).Emptied && !w.machine(home).Down && allActive(group):
		if !w.machine(home).Finishing {
			to = w.Heir(group)
		}
	default:
		to = w.sounderHome(group)
	}
	if to != "" {
		for _, v := range group {
			w.send(v, to)
		}
	}
}

func allActive(group []*copiespb.Volume) bool {
	return !slices.ContainsFunc(group, func(v *copiespb.Volume) bool { return v.GetPhase() != active })
}

// needsAnotherHome reports whether the machine that writes to a volume, or is about to, cannot do that.
func (w World) needsAnotherHome(v *copiespb.Volume) bool {
	settled := v.GetPhase() == active || w.age(v) >= brokenPause
	return w.Lost(v, Home(v)) || (v.GetPhase() != handingOver && Broken(v) && settled)
}

// needsTakeover reports whether a volume can only leave its writer without that writer's last round.
func (w World) needsTakeover(v *copiespb.Volume) bool {
	return v.GetPhase() != handingOver && !isUnused(v) && (w.Lost(v, v.GetWriter()) || Broken(v))
}

func (w World) isStalled(v *copiespb.Volume) bool {
	h := v.GetHandover()
	waits := v.GetPhase() == handingOver && h.GetRound() != nil && !hasRound(v, h.GetTo())
	return waits && w.age(v) >= stallLimit
}

// Obstacle says why a takeover of a volume could not finish now, or returns "".
func (w World) Obstacle(v *copiespb.Volume) string {
	if len(v.GetConfirmers()) == 0 {
		return "no other copy is known to have all confirmed writes"
	}

	isDown := func(name string) bool { return w.Down(v, name) }
	if v.SurvivesWithout(isDown) {
		return ""
	}
	name := v.GetConfirmers()[slices.IndexFunc(v.GetConfirmers(), isDown)]
	return fmt.Sprintf("%s does not answer, and may have the only copy of a confirmed write", name)
}

// send makes another machine the home of a volume.
func (w World) send(v *copiespb.Volume, to string) {
	addHolder(v, to)
	switch {
	case v.GetPhase() == handingOver:
		if v.GetHandover().GetReason() == forRestore {
			abandonRestore(v)
			v.Handover.Reason = forMove
		}
		v.Handover.To = to
		v.PhaseAt = w.now()
	case isUnused(v):
		v.Generation++
		v.WholeSince = v.GetGeneration()
		v.ConfirmersVersion++
		setConfirmers(v, nil, 0)
		v.Writer = to
		v.PhaseAt = w.now()
	case w.needsTakeover(v):
		w.begin(v, forTakeover, to)
	default:
		w.begin(v, forMove, to)
	}
}

// mayWrite reports whether a machine can become the writer of a group.
func (w World) mayWrite(group []*copiespb.Volume, name string) bool {
	m := w.machine(name)
	excludes := func(v *copiespb.Volume) bool {
		return isNameTaken(v, name) || v.Holder(name).GetLeaving() || slices.Contains(v.GetDeposed(), name) ||
			Current(v, name).GetBroken() || w.hangs(v, name)
	}
	return m.Storable && !m.Down && m.Traits.Matches(w.rules(group)) && !slices.ContainsFunc(group, excludes)
}

// successor returns the best machine for a group that cannot stay at its home, or "".
func (w World) successor(group []*copiespb.Volume) string {
	others := slices.DeleteFunc(w.writers(group), func(m Machine) bool { return m.Name == Home(group[0]) })
	if len(others) == 0 {
		return ""
	}
	return others[0].Name
}

// Heir returns the best machine for a planned move of a group, or "" if there is none. It can take work, and has a
// current copy of each volume, so that the apps stop only for a moment.
func (w World) Heir(group []*copiespb.Volume) string {
	unreached := w.machine(Home(group[0])).Unreached
	for _, m := range w.writers(group) {
		if slices.Contains(unreached, m.Name) {
			continue
		}

		lags := func(v *copiespb.Volume) bool { return !slices.Contains(v.GetConfirmers(), m.Name) }
		if m.Working && !slices.ContainsFunc(group, lags) && !w.isWorseThanAnother(group, m.Name) {
			return m.Name
		}
	}
	return ""
}

// writers lists the machines that can become the writer of a group, the best first.
func (w World) writers(group []*copiespb.Volume) []Machine {
	// A machine is the better, the less it has to receive before the apps can start.
	lacking := func(m Machine) (cost int) {
		for _, v := range group {
			switch {
			case v.Holder(m.Name) == nil:
				cost += 2
			case !slices.Contains(v.GetConfirmers(), m.Name) && !hasRound(v, m.Name):
				cost++
			}
		}
		return cost
	}
	list := slices.DeleteFunc(slices.Clone(w.Machines), func(m Machine) bool { return !w.mayWrite(group, m.Name) })
	memory := w.memory()
	load := w.memoryOf(group)
	slices.SortStableFunc(list, func(a, b Machine) int {
		return cmp.Or(
			trueFirst(!a.Emptied, !b.Emptied),
			cmp.Compare(w.damage(group, a.Name), w.damage(group, b.Name)),
			cmp.Compare(lacking(a), lacking(b)),
			trueFirst(a.Working, b.Working),
			trueFirst(w.fitsStore(a, group...), w.fitsStore(b, group...)),
			cmp.Compare(memory[a.Name].shortfall(load), memory[b.Name].shortfall(load)),
			trueFirst(a.Name == ChosenWriter(group), b.Name == ChosenWriter(group)),
			trueFirst(!a.Spare, !b.Spare),
			cmp.Compare(a.Writes, b.Writes),
		)
	})
	return list
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
