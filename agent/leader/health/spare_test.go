package health

import (
	"testing"

	"pgregory.net/rapid"

	"waypoint/api/machinepb"
)

// sceneOfSwarm returns managers with this work, of which the first one leads.
func sceneOfSwarm(work ...Work) *scene {
	s := newScene(len(work))
	copy(s.work, work)
	for i := range s.Machines {
		s.Machines[i].Manages = true
	}
	s.Machines[0].Observation.LeadsSwarm = true
	return s
}

func TestTheSpareIsTheLeaderUnlessAnotherMachineHasMuchLess(t *testing.T) {
	for _, c := range []struct {
		name string
		work []Work
		want string
	}{
		{"an empty cluster", []Work{{}, {}, {}}, "a"},
		{"apps with several instances", []Work{{Instances: 9}, {}, {}}, "a"},
		{"a site on the leader", []Work{{Unique: 1}, {Unique: 1}, {}}, "c"},
		{"an even spread", []Work{{Unique: 4}, {Unique: 3}, {Unique: 2}}, "a"},
		{"much less", []Work{{Unique: 5}, {Unique: 3}, {Unique: 2}}, "c"},
		{"a primary needs no election", []Work{{Unique: 1}, {Primaries: 3}, {Unique: 1}}, "b"},
		{"a primary on the leader", []Work{{Primaries: 1}, {Unique: 1}, {}}, "c"},
		{"a primary on each", []Work{{Primaries: 2}, {Primaries: 1}, {Primaries: 1}}, "a"},
		{"two machines", []Work{{Unique: 1}, {}}, ""},
	} {
		if got := AssignRoles(sceneOfSwarm(c.work...).World, Roles{}).Spare; got != c.want {
			t.Errorf("%s: the spare is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestTheSpareStaysWhileTheEvidenceIsIncomplete(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"no leader":         func(s *scene) { s.Machines[0].Observation.LeadsSwarm = false },
		"two leaders":       func(s *scene) { s.Machines[1].Observation.LeadsSwarm = true },
		"a demoted manager": func(s *scene) { s.Machines[1].Manages = false },
		"a fault":           func(s *scene) { s.Machines[1].Row.Impairment = &machinepb.Impairment{} },
	} {
		s := sceneOfSwarm(Work{Unique: 1}, Work{}, Work{})
		change(s)
		want := Roles{SwarmLeader: "a", Spare: "a"}
		if got := AssignRoles(s.World, want); got != want {
			t.Errorf("with %s, the roles are %+v, want %+v", name, got, want)
		}
	}
}

func TestNoOtherSpareIsChosenWhileTheLeadershipMoves(t *testing.T) {
	for name, c := range map[string]struct {
		ofLeader Work
		want     string
	}{
		"the leader is busy":    {Work{Unique: 1}, "b"},
		"the leader is as good": {Work{}, "a"},
	} {
		s := sceneOfSwarm(c.ofLeader, Work{Unique: 1}, Work{}, Work{}, Work{})
		s.PassesLead = true
		if got := AssignRoles(s.World, Roles{SwarmLeader: "e", Spare: "b"}).Spare; got != c.want {
			t.Errorf("%s: the spare is %q, want %q", name, got, c.want)
		}
	}
}

func TestAClusterWhoseSpareLeadsMovesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		drawn := rapid.Custom(func(t *rapid.T) Work {
			return Work{Unique: rapid.IntRange(0, 6).Draw(t, "unique"), Primaries: rapid.IntRange(0, 2).Draw(t, "primaries")}
		})
		s := sceneOfSwarm(rapid.SliceOfN(drawn, 3, 5).Draw(t, "work")...)
		roles := AssignRoles(s.World, Roles{})

		for _, m := range s.Machines {
			m.Observation.LeadsSwarm = m.name() == roles.Spare
		}
		want := Roles{SwarmLeader: roles.Spare, Spare: roles.Spare}
		if got := AssignRoles(s.World, roles); got != want {
			t.Fatalf("once the spare leads, the roles are %+v, want %+v", got, want)
		}
	})
}
