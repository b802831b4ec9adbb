package plugin

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

func TestAPolicyKeepsABuildForItsPeriod(t *testing.T) {
	const day = 24 * time.Hour
	periods := map[PullPolicy]time.Duration{"daily": day, "weekly": 7 * day}
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		policy, period := "every_", time.Duration(0)
		for range 1 + random.IntN(4) {
			count, unit := 1+random.IntN(99), random.IntN(5)
			policy += fmt.Sprintf("%d%c", count, "smhdw"[unit])
			period += time.Duration(count) * []time.Duration{time.Second, time.Minute, time.Hour, day, 7 * day}[unit]
		}
		periods[PullPolicy(policy)] = period
	}
	for policy, period := range periods {
		if policy.Check() != nil || !policy.Keeps(period-time.Second) || policy.Keeps(period) {
			t.Errorf("%s does not end after %s", policy, period)
		}
	}
	for policy, want := range map[PullPolicy]bool{"": false, PullAlways: false, PullMissing: true, "every_99999999999999999999w": true} {
		if policy.Check() != nil || policy.Keeps(-time.Hour) != want || policy.Keeps(9999*day) != want {
			t.Errorf("%q must keep builds of any age: %t", policy, want)
		}
	}
	for _, policy := range []PullPolicy{"Always", "every_", "every_3", "every_-1h", "every_1y", "missing\n"} {
		if policy.Check() == nil {
			t.Errorf("%q is accepted", policy)
		}
	}
}
