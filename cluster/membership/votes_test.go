package membership

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func countVotes(servers []candidate) (n int) {
	for _, c := range servers {
		if c.votes {
			n++
		}
	}
	return n
}

// randomServers returns up to five servers, of which the first one leads.
func randomServers(r *rand.Rand) []candidate {
	servers := make([]candidate, 1+r.IntN(5))
	for i := range servers {
		role := r.IntN(3)
		servers[i] = candidate{
			id: strconv.Itoa(i), votes: i == 0 || r.IntN(3) == 0, healthy: i == 0 || r.IntN(4) > 0,
			drained: r.IntN(4) == 0, machineDrained: r.IntN(4) == 0, manager: role == 0, worker: role == 1,
		}
	}
	return servers
}

// settleVotes applies changes until none is due, and checks each of them. It keeps the leader first.
func settleVotes(t *testing.T, r *rand.Rand, servers []candidate, avoidTwo bool) {
	const warmUp = 5 // Before this step, a healthy server may not be ready yet.
	for step := range 20 {
		for i, c := range servers {
			servers[i].ready = c.healthy && !c.votes && (c.ready || step >= warmUp || r.IntN(2) == 0)
		}
		change := nextVoteChange(servers[0], servers[1:], avoidTwo)
		i := slices.IndexFunc(servers, func(c candidate) bool { return c.id == change.id })
		switch {
		case change.action == keepVotes && step >= warmUp:
			return
		case change.action == keepVotes:
		case change.action == promote && servers[i].ready:
			servers[i].votes = true
		case change.action == demote && avoidTwo && countVotes(servers) == 2:
			servers[i].votes = false
		case change.action == transferLeadership && avoidTwo && servers[i].votes && servers[i].healthy:
			servers[0], servers[i] = servers[i], servers[0]
		default:
			t.Fatalf("the change %+v harms %+v", change, servers)
		}
	}
	t.Fatalf("the votes never settle: %+v", servers)
}

func TestVotesSettleWhereTheyBearTheMostLosses(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20000) {
		r := rand.New(rand.NewPCG(seed, 0))
		servers := randomServers(r)
		avoidTwo := r.IntN(4) > 0
		settleVotes(t, r, servers, avoidTwo)
		voters := countVotes(servers)
		if avoidTwo && voters == 2 {
			t.Fatalf("seed %d: two servers vote: %+v", seed, servers)
		}
		idle := slices.DeleteFunc(slices.Clone(servers), func(c candidate) bool { return c.votes || !c.healthy })
		if len(idle) == 0 {
			continue
		}
		if !avoidTwo || voters+len(idle) > 2 {
			t.Fatalf("seed %d: a healthy server has no vote: %+v", seed, servers)
		}
		leader, second := servers[0], idle[0]
		isMisplaced := leader.drained || (leader.worker && second.manager)
		if isMisplaced && !second.drained && !second.machineDrained {
			t.Fatalf("seed %d: the wrong server has the vote: %+v", seed, servers)
		}
	}
}

func TestTheOnlyVoteStaysUnlessItHasToMove(t *testing.T) {
	t.Parallel()
	for name, pair := range map[string][2]candidate{
		"the second has joined":          {{manager: true}, {worker: true}},
		"both manage the swarm":          {{manager: true}, {manager: true}},
		"the leader's runner restarts":   {{}, {manager: true}},
		"the first is drained":           {{worker: true}, {manager: true, drained: true}},
		"the first is yet to be resumed": {{worker: true}, {manager: true, machineDrained: true}},
	} {
		pair[1].healthy = true
		pair[1].ready = true
		if got := nextVoteChange(pair[0], pair[1:], true); got.action != keepVotes {
			t.Errorf("%s: the change is %+v", name, got)
		}
	}
}

// The servers beside the leader are Voters, Dead voters, or Ready for a vote.
func TestADeadServerLosesItsVoteOnlyIfThatMakesTheClusterSafer(t *testing.T) {
	t.Parallel()
	for servers, want := range map[string]voteChange{
		"VD": {}, "VVVD": {}, "VVDD": {},
		"VDR": {demoteDead, "1"}, "VVD": {demoteDead, "2"}, "VVVDR": {demoteDead, "3"},
		"VR": {promote, "1"}, "VVR": {promote, "2"},
	} {
		var others []candidate
		for i, kind := range servers {
			others = append(others, candidate{
				id: strconv.Itoa(i), votes: kind != 'R', healthy: kind != 'D', ready: kind == 'R', dead: kind == 'D',
			})
		}
		if got := nextVoteChange(candidate{votes: true, healthy: true}, others, true); got != want {
			t.Errorf("with the servers %s, the change is %+v, want %+v", servers, got, want)
		}
	}
}
