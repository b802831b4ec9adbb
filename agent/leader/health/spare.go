package health

import (
	"cmp"
	"slices"

	"waypoint/api/machinepb"
)

// The swarm starts no container during an election, which takes 10 to 20 s. So the machine that leads it is kept as a
// spare: work that runs only once prefers the others, and needs no election when its machine fails.

// leastManagers is the size of the smallest swarm that survives the loss of its leader.
const leastManagers = 3

// Roles names the machine that leads the swarm, and the one that should. Either may be empty.
type Roles struct{ SwarmLeader, Spare string }

func recordedRoles(machines []*machinepb.Machine) (roles Roles) {
	for _, m := range machines {
		if m.GetLeadsSwarm() {
			roles.SwarmLeader = m.GetName()
		}
		if m.GetSpare() {
			roles.Spare = m.GetName()
		}
	}
	return roles
}

// AssignRoles returns the roles that follow the recorded ones. They stay as they are while the evidence is incomplete.
func AssignRoles(w World, roles Roles) Roles {
	if w.BeforeVersion10 || len(w.Machines) < leastManagers {
		return Roles{}
	}

	leaders := slices.DeleteFunc(slices.Clone(w.Machines), func(m Machine) bool { return !m.Observation.GetLeadsSwarm() })
	if len(leaders) != 1 {
		return roles
	}
	roles.SwarmLeader = leaders[0].name()

	// During a fault, the work is on its way. During a change of the leader, a manager is missing.
	managers := slices.DeleteFunc(slices.Clone(w.Machines), func(m Machine) bool { return !m.Manages })
	hasFault := func(m Machine) bool { return m.Row.GetDownSince() != nil || m.Row.GetImpairment() != nil }
	if len(managers) < leastManagers || slices.ContainsFunc(managers, hasFault) {
		return roles
	}

	// Of five managers, four are left during that change. Another choice would start it over, unless it ends it.
	chosen := chooseSpare(leaders[0], managers, roles.Spare)
	if !w.PassesLead || chosen == roles.SwarmLeader {
		roles.Spare = chosen
	}
	return roles
}

// chooseSpare returns the swarm's leader, unless another manager has much less to lose. Of equals, the present spare
// stays.
func chooseSpare(leader Machine, managers []Machine, present string) string {
	own := leader.Work()
	if own.Unique+own.Primaries == 0 {
		return leader.name()
	}

	work := map[string]Work{}
	for _, m := range managers {
		work[m.name()] = m.Work()
	}
	best := slices.MinFunc(managers, func(a, b Machine) int {
		return cmp.Or(
			cmp.Compare(work[a.name()].Unique, work[b.name()].Unique),
			cmp.Compare(work[a.name()].Primaries, work[b.name()].Primaries),
			falseFirst(a.name() != present, b.name() != present),
		)
	})

	// A database fails over without the swarm, so its primary counts only where nothing else does.
	least := work[best.name()]
	isFree := least.Unique+least.Primaries == 0 && own.Primaries > 0
	if 2*least.Unique < own.Unique || isFree {
		return best.name()
	}
	return leader.name()
}
