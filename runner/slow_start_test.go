package runner

import (
	"context"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
)

// simulatedStart returns a clock with 3 minutes for the start and a limit of 6 hours, and the time that has passed.
// The app makes progress at each multiple of step, up to the time until.
func simulatedStart(ofImage, step, until time.Duration) (*slowStart, *time.Duration) {
	began, passed := time.Now(), new(time.Duration)
	return &slowStart{
		began: began, allowed: 3 * time.Minute, limit: defaultMaxStart,
		ofImage: func(context.Context) time.Duration { return ofImage },
		now:     func() time.Time { return began.Add(*passed) },
		hasProgressed: func(_ context.Context, since time.Time) bool {
			return began.Add(min(*passed, until).Truncate(step)).After(since)
		},
	}, passed
}

func TestAStartGoesOnWhileTheImageAllowsOrTheAppMakesProgress(t *testing.T) {
	const minute, always = time.Minute, 100 * time.Hour
	for name, c := range map[string]struct {
		ofImage, step, until, want time.Duration
		reason                     string
	}{
		"silent":              {0, minute, 0, 3 * minute, ""},
		"busy only at first":  {0, time.Second, minute, 3 * minute, ""},
		"image":               {30 * minute, minute, 0, 30 * minute, "no progress"},
		"image beyond limit":  {always, minute, 0, 6 * time.Hour, "limit of 6h"},
		"stuck after a while": {0, time.Second, 4 * minute, 5*minute + 30*time.Second, "no progress"},
		"stuck after an hour": {0, minute, time.Hour, 75 * minute, "no progress"},
		"endless":             {0, minute, always, 6 * time.Hour, "-max-start"},
	} {
		s, passed := simulatedStart(c.ofImage, c.step, c.until)
		for s.mayGoOn(t.Context()) {
			*passed += time.Second
		}
		isOnTime := *passed >= c.want && *passed <= c.want+2*progressPoll
		if !isOnTime || !strings.Contains(s.explain(), c.reason) || (c.reason == "") != (s.explain() == "") {
			t.Errorf("%s: given up after %s with %q, want %s with %q", name, *passed, s.explain(), c.want, c.reason)
		}
	}
}

func TestProgressExcusesLatenessButNoCrashes(t *testing.T) {
	for starts, wantFailure := range map[uint32]bool{1: false, maxExits + 1: true} {
		s, passed := simulatedStart(0, time.Second, time.Hour)
		*passed = 10 * time.Minute
		instances := fromRows([]*deploymentpb.Instance{{
			State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, Phase: deploymentpb.Phase_PHASE_UNREADY,
			ChildPid: 7, ChildStarts: starts,
		}}, map[string]bool{})
		s.excuse(t.Context(), instances)
		if (instances[0].failure != "") != wantFailure {
			t.Errorf("after %d starts, the instance is %+v", starts, instances[0])
		}
	}
}
