package health

import (
	"cmp"
	"maps"
	"slices"

	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
)

// fault is what is wrong with the link between two machines.
type fault struct {
	cause  machinepb.Impairment_Cause
	misses uint32
}

// faults has the links that are in doubt or broken, by the names of both ends, in both orders.
type faults map[string]map[string]fault

// findFaults believes whichever end complains, since a link needs both directions.
func findFaults(machines []Machine) faults {
	all := faults{}
	for _, m := range machines {
		all[m.name()] = map[string]fault{}
	}

	for _, m := range machines {
		contacts := m.Observation.GetContacts()
		for _, c := range contacts {
			if c.GetMisses() < doubtfulMisses || c.GetStarting() || all[c.GetMachine()] == nil || isSlow(contacts, c) {
				continue
			}

			// The lower causes explain the higher ones.
			f := fault{cause: causeOf(c), misses: c.GetMisses()}
			if known, isKnown := all[m.name()][c.GetMachine()]; isKnown {
				f = fault{cause: min(f.cause, known.cause), misses: max(f.misses, known.misses)}
			}
			all[m.name()][c.GetMachine()] = f
			all[c.GetMachine()][m.name()] = f
		}
	}
	return all
}

// isSlow reports whether the packets of one contact of a machine arrive, and only the answers are late. A busy peer
// also delays the packets of the mesh, so the contact outside of it decides.
func isSlow(all []*linkpb.Contact, c *linkpb.Contact) bool {
	return c.GetMisses() < slowMisses && slices.ContainsFunc(all, func(other *linkpb.Contact) bool {
		isLate := other.GetSlow() || other.GetAnswer() == linkpb.Contact_ANSWER_HANGS
		return other.GetMachine() == c.GetMachine() && (other == c || !other.GetInMesh()) && isLate
	})
}

func causeOf(c *linkpb.Contact) machinepb.Impairment_Cause {
	switch {
	case c.GetOnlyOldConnections():
		return machinepb.Impairment_CAUSE_CONNECTIONS
	case c.GetAnswer() == linkpb.Contact_ANSWER_SMALL:
		return machinepb.Impairment_CAUSE_LARGE_PACKETS
	case c.GetInMesh():
		return machinepb.Impairment_CAUSE_MESH
	}
	return machinepb.Impairment_CAUSE_LINK
}

// chooseEnds returns the impairments that leave no faulty link between the other machines, by the names of their
// machines. It returns none if that takes more than limit machines, because the others are then no better.
func chooseEnds(machines []Machine, limit int) (ends map[string]*machinepb.Impairment, hasFaults bool) {
	left := findFaults(machines)
	lateLinks := countLateLinks(machines)
	compare := func(a, b Machine) int { return left.compare(a, b, lateLinks) }
	ends = map[string]*machinepb.Impairment{}
	for chosen := 0; ; chosen++ {
		suspects := slices.DeleteFunc(slices.Clone(machines), func(m Machine) bool { return len(left[m.name()]) == 0 })
		if len(suspects) == 0 {
			return ends, chosen > 0
		}
		if chosen >= limit {
			return nil, true
		}

		end := slices.MinFunc(suspects, compare).name()
		if impairment := impairmentFor(left[end]); impairment != nil {
			ends[end] = impairment
		}
		for peer := range left[end] {
			delete(left[peer], end)
		}
		delete(left, end)
	}
}

// isAcquitted reports whether a machine was taken out for links whose other ends have turned out to have more faulty
// ones. Its impairment then ends at once, because no second machine can be drained beside it.
func isAcquitted(m Machine, found map[string]*machinepb.Impairment) bool {
	old := m.Row.GetImpairment()
	isNoWorse := func(peer string) bool {
		return !found[peer].IsOfLink() || len(found[peer].GetPeers()) <= len(old.GetPeers())
	}
	return old.IsOfLink() && found[m.name()] == nil && len(old.GetPeers()) > 0 && !slices.ContainsFunc(old.GetPeers(), isNoWorse)
}

// countLateLinks returns for each machine with how many others its exchanges are late, for whatever reason.
func countLateLinks(machines []Machine) map[string]int {
	late := map[[2]string]bool{}
	for _, m := range machines {
		for _, c := range m.Observation.GetContacts() {
			if c.GetMisses() >= doubtfulMisses && !c.GetStarting() {
				late[[2]string{m.name(), c.GetMachine()}] = true
				late[[2]string{c.GetMachine(), m.name()}] = true
			}
		}
	}

	counts := map[string]int{}
	for ends := range late {
		counts[ends[0]]++
	}
	return counts
}

// compare orders machines by how much better the cluster is off without them.
func (all faults) compare(a, b Machine, lateLinks map[string]int) int {
	isOut := func(m Machine) bool { return m.Evacuating || m.Row.GetImpairment() != nil }
	workA, workB := a.Work(), b.Work()
	return cmp.Or(
		cmp.Compare(len(all[b.name()]), len(all[a.name()])),
		falseFirst(!a.Evacuating, !b.Evacuating),
		falseFirst(!isOut(a), !isOut(b)),
		// Of the links of a machine that loses many packets, some break first, while the others only seem slow.
		cmp.Compare(lateLinks[b.name()], lateLinks[a.name()]),
		falseFirst(workA.IsBound, workB.IsBound),
		// No site notices if that is the spare, even if the swarm must elect another leader.
		falseFirst(!workA.isNone(), !workB.isNone()),
		// Otherwise, sites might have to wait for that election.
		falseFirst(a.leadsSwarm(), b.leadsSwarm()),
		cmp.Compare(workA.Volumes+workA.Primaries, workB.Volumes+workB.Primaries),
		cmp.Compare(workA.Instances, workB.Instances),
		falseFirst(a.Leads, b.Leads),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// impairmentFor describes the faulty links of one machine, by its peers. It returns nil while they are only in doubt.
func impairmentFor(links map[string]fault) *machinepb.Impairment {
	impairment := &machinepb.Impairment{
		Cause: machinepb.Impairment_CAUSE_CONNECTIONS, Peers: slices.Sorted(maps.Keys(links)), Urgent: true, Isolates: true,
	}
	var misses uint32
	for _, f := range links {
		impairment.Cause = min(impairment.GetCause(), f.cause)
		misses = max(misses, f.misses)
	}

	if misses < brokenMisses {
		return nil
	}
	return impairment
}
