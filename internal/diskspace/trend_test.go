package diskspace

import (
	"testing"
	"time"
)

func TestOnlySteadyGrowthHasATimeLeft(t *testing.T) {
	steady := func(second uint64) uint64 { return 1000 * second }
	for name, c := range map[string]struct {
		seconds, room uint64
		used          func(second uint64) uint64
		want          time.Duration
	}{
		"fast":            {60, 300_000, steady, 5 * time.Minute},
		"slow":            {20_000, 86_400_000, steady, 24 * time.Hour},
		"too soon to say": {60, 86_400_000, steady, 0},
		"far off":         {20_000, 1 << 60, steady, 0},
		"one upload":      {60, 1000, func(s uint64) uint64 { return s / 50 << 30 }, 0},
		"has ended":       {120, 1000, func(s uint64) uint64 { return steady(min(s, 60)) }, 0},
		"shrinks":         {120, 1000, func(s uint64) uint64 { return steady(120 - s) }, 0},
	} {
		var trend Trend
		for second := range c.seconds {
			trend.Add(time.Unix(int64(second), 0), c.used(second))
		}
		if got, ok := trend.TimeLeft(c.room); got != c.want || ok != (c.want != 0) {
			t.Errorf("%s: got %v, %t, want %v", name, got, ok, c.want)
		}
	}
}
