package sleep

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
)

const (
	awake  = deploymentpb.SleepState_SLEEP_STATE_AWAKE
	asleep = deploymentpb.SleepState_SLEEP_STATE_ASLEEP
)

func randomMembers(r *rand.Rand) []member {
	members := make([]member, 1+r.IntN(6))
	for n := range members {
		members[n] = member{
			state:     deploymentpb.SleepState(r.IntN(3)),
			limit:     time.Duration(r.IntN(8)),
			busy:      r.IntN(8) == 0,
			unusedFor: time.Duration(r.IntN(24)),
		}
		for range r.IntN(3) {
			members[n].callees = append(members[n].callees, r.IntN(len(members)))
		}
	}
	return members
}

// hasCaller reports whether a member, or one that may call it through at most depth steps, has a property.
func hasCaller(members []member, n, depth int, property func(member) bool) bool {
	for caller, m := range members {
		if depth > 0 && slices.Contains(m.callees, n) && hasCaller(members, caller, depth-1, property) {
			return true
		}
	}
	return property(members[n])
}

func TestExactlyTheUnneededMembersFallAsleep(t *testing.T) {
	hasReason := func(m member) bool { return m.busy || m.limit == 0 || m.state != asleep && m.unusedFor < m.limit }
	isAwake := func(m member) bool { return m.state == awake }
	for seed := range uint64(5000) {
		first := randomMembers(rand.New(rand.NewPCG(seed, 0)))
		isNeeded := func(n int) bool { return hasCaller(first, n, len(first), hasReason) }
		members := slices.Clone(first)
		for range 2 {
			wake, advance := decide(members)
			for _, n := range advance {
				stopsUnderCaller := members[n].state != awake && hasCaller(members, n, len(members), isAwake)
				if isNeeded(n) || stopsUnderCaller {
					t.Fatalf("seed %d: member %d of %+v goes toward sleep", seed, n, members)
				}
			}
			for _, n := range advance {
				members[n].state++
			}
			for _, n := range wake {
				members[n].state = awake
			}
		}
		for n, m := range members {
			if isNeeded(n) && m.state != awake || !isNeeded(n) && m.state != asleep {
				t.Fatalf("seed %d: member %d of %+v is %s after two rounds", seed, n, first, m.state)
			}
		}
		if wake, advance := decide(members); len(wake)+len(advance) > 0 {
			t.Fatalf("seed %d: %+v does not come to rest", seed, first)
		}
	}
}
