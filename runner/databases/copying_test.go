package databases

import (
	"testing"
	"time"
)

func TestACopyAdvancesOnlyWhileItsSizeChanges(t *testing.T) {
	meter := &copyMeter{}
	now := time.Now()
	for i, step := range []struct {
		after time.Duration
		size  string
		want  bool
	}{
		{0, "1", false},
		{measureEvery, "1", true},
		{measureEvery, "1", false},
		{time.Second, "900", false}, // It is too early for a measurement.
		{measureEvery, "900", true},
		{measureEvery, "20", true}, // The copy has begun again.
		{measureEvery, "", true},
		{measureEvery, "", true},
	} {
		now = now.Add(step.after)
		if got := meter.hasAdvanced(now, func() string { return step.size }); got != step.want {
			t.Errorf("step %d: got %t", i, got)
		}
	}
}
