package membership

import (
	"testing"
	"time"
)

func TestANodeVotesOnlyWhenItsLogHasAllServers(t *testing.T) {
	t.Parallel()
	r := &reconciler{cfg: &Config{Tuning: Tuning{Promote: 2 * time.Second}}, allAddedAt: 475}
	for _, tt := range []struct {
		healthyFor time.Duration
		lastLog    uint64
		want       bool
	}{
		{time.Minute, 320, false},
		{time.Minute, 474, false},
		{time.Second, 475, false},
		{2 * time.Second, 475, true},
	} {
		if got := r.isReadyToVote(tt.healthyFor, tt.lastLog); got != tt.want {
			t.Errorf("healthy for %v with the log up to %d: ready is %t", tt.healthyFor, tt.lastLog, got)
		}
	}
}
