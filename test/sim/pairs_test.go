package sim

import (
	"slices"
	"time"

	"waypoint/api/copiespb"
	"waypoint/fsm/state"
)

// pairFaults returns the faults of two machines, which only a cluster of five gets.
func pairFaults() []fault {
	return []fault{{"two power cuts", cutPowerOfTwo}, {"a partition", cutOffTwo}}
}

// pickTwo returns two machines that are on, or nil.
func pickTwo(w *world) []*machine {
	order := w.random.Perm(len(w.machines))
	two := []*machine{w.machines[order[0]], w.machines[order[1]]}
	if !two[0].isOn || !two[1].isOn {
		return nil
	}
	return two
}

// cutPowerOfTwo may keep a machine off for so long that its copies are rebuilt.
func cutPowerOfTwo(w *world) bool {
	two := pickTwo(w)
	for _, m := range two {
		w.happen("FAULT: machine %s loses power, as one of two", m.name)
		m.powerOff(w.upTo(pick(w, 30*time.Second, 3*time.Minute, 2*state.RebuildAfter)))
	}
	return two != nil
}

// partition separates two machines from the others. They stay on, and reach each other.
type partition struct {
	small        []*machine // empty unless there is a partition
	since, until time.Time
}

func cutOffTwo(w *world) bool {
	two := pickTwo(w)
	if two == nil || len(w.partition.small) > 0 {
		return false
	}

	w.happen("FAULT: the machines %s and %s are cut off together", two[0].name, two[1].name)
	w.partition = partition{small: two, since: time.Now(), until: time.Now().Add(w.upTo(pick(w, 20*time.Second, 3*time.Minute)))}
	for _, m := range two {
		m.stopRunner() // Its jobs could only wait until their leases end.
	}
	electLeader(w)
	return true
}

// follow ends the partition when that is due.
func (p *partition) follow(w *world) {
	if len(p.small) > 0 && !time.Now().Before(p.until) {
		*p = partition{}
		w.happen("the partition ends")
	}
}

func (m *machine) isCutOff() bool { return slices.Contains(m.w.partition.small, m) }

// isInContact reports whether a machine can reach the majority.
func (m *machine) isInContact() bool { return m.isOn && !m.isCutOff() }

// notePairs counts what only more than three machines can do.
func notePairs(w *world) {
	if len(w.machines) <= 3 {
		return
	}

	for _, v := range w.tx.AllCopies() {
		isLost := func(h *copiespb.Holder) bool { return w.tx.Machine(h.GetMachine()).GetLost() }
		lost := slices.DeleteFunc(slices.Clone(v.GetHolders()), func(h *copiespb.Holder) bool { return !isLost(h) })
		if slices.ContainsFunc(lost, (*copiespb.Holder).GetLeaving) {
			w.reach("a rebuilt copy")
		}
		if len(lost) == 2 && w.tx.IsInUse(v) && w.tx.Machine(v.GetHandover().GetFrom()).GetLost() {
			w.reach("a failover without two machines")
		}
	}
}
