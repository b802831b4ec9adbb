package setup

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestOnlyDistantServersChangeTheProfile(t *testing.T) {
	for _, tt := range []struct {
		machines      []string
		roundTrip     time.Duration
		profile, note string
		restarts      int
	}{
		{[]string{"a", "b"}, 200 * time.Microsecond, "", "less than 1 ms", 0},
		{[]string{"a", "b"}, 9 * time.Millisecond, "", "9 ms, between b and a", 0},
		{[]string{"a", "b", "c"}, 30 * time.Millisecond, "wan", "30 ms, between c and a", 2},
		{[]string{"a", "b", "c", "d"}, 30 * time.Millisecond, "", "30 ms, between d and a", 0}, // It is a worker.
	} {
		s := adding(t, tt.machines...)
		s.machines[0].roundTrips = map[string]time.Duration{s.cluster.node("a").GetAddr(): tt.roundTrip}
		s.peers[0].roundTrips = map[string]time.Duration{"192.0.2.99:9701": time.Second} // No machine will use it.
		p := planOf(t, s)
		wantEqual(t, configOf(t, p.serverConfigOf(p.Machines[0])).values["profile"], tt.profile)
		wantEqual(t, len(p.lackingProfile(s)), tt.restarts)
		wantText(t, fmt.Sprint(p.Notes), tt.note)
	}
}

func TestASuccessorAdmitsItsPredecessorWhileThatRuns(t *testing.T) {
	for _, isUp := range []bool{true, false} {
		s := adding(t, "a", "b")
		p := planOf(t, s)
		s.wishes.Replaces = "a"
		old := s.cluster.machines[0]
		old.Up = isUp
		isForOld := func(r rule) bool { return r.from.String() == old.GetMachine().GetAddr() }
		wantEqual(t, slices.ContainsFunc(p.firewallRules(s, p.Machines[0]), isForOld), isUp)
	}
}
