package sleep

import (
	"time"

	"waypoint/api/deploymentpb"
)

// member is a deployment as the decision about its workspace sees it.
type member struct {
	state     deploymentpb.SleepState
	limit     time.Duration // how long it must be unused to sleep; 0 if it never sleeps
	busy      bool          // the state has a reason for it to be awake
	unusedFor time.Duration // without meaning while it is asleep
	callees   []int         // the members that it may call
}

// decide returns the members that must wake, and those that take the next step toward sleep.
func decide(members []member) (wake, advance []int) {
	needed := withCallees(members, func(m member) bool {
		// A user of a sleeping member wakes it without the leader, so a leader that knows of no uses wakes nothing.
		used := m.state != deploymentpb.SleepState_SLEEP_STATE_ASLEEP && m.unusedFor < m.limit
		return m.limit <= 0 || m.busy || used
	})
	// A member that is awake takes requests without telling anybody, so its callees must keep running.
	reachable := withCallees(members, func(m member) bool { return m.state == deploymentpb.SleepState_SLEEP_STATE_AWAKE })
	for n, m := range members {
		awake := m.state == deploymentpb.SleepState_SLEEP_STATE_AWAKE
		idle := m.state == deploymentpb.SleepState_SLEEP_STATE_IDLE
		switch {
		case needed[n] && !awake:
			wake = append(wake, n)
		case needed[n]:
		case awake, idle && !reachable[n]:
			advance = append(advance, n)
		}
	}
	return wake, advance
}

// withCallees marks the selected members, and all that they may call directly or through others.
func withCallees(members []member, selected func(member) bool) []bool {
	marked := make([]bool, len(members))
	var mark func(n int)
	mark = func(n int) {
		if marked[n] {
			return
		}
		marked[n] = true
		for _, callee := range members[n].callees {
			mark(callee)
		}
	}
	for n, m := range members {
		if selected(m) {
			mark(n)
		}
	}
	return marked
}
