package btrfs

import (
	"math/rand/v2"
	"testing"
	"time"
)

// simulate lets an image follow its files for some time, and returns when it has shrunk.
func simulate(span time.Duration, hostIsShort bool, used func(time.Duration) uint64) (shrinks []time.Duration) {
	var timer shrinkTimer
	o := occupancy{hostIsShort: hostIsShort}
	for at := time.Duration(0); at < span; at += shrinkInterval {
		o.used = used(at)
		o.size = wantedSize(o.size, o.used)
		if timer.observe(o, time.Unix(0, 0).Add(at)) {
			o.size = wantedSize(0, o.used)
			shrinks = append(shrinks, at)
		}
	}
	return shrinks
}

func TestAnImageDoesNotFollowARecurringJob(t *testing.T) {
	const day = 24 * time.Hour
	random := rand.New(rand.NewPCG(3, 4))
	for range 20 {
		base := random.Uint64N(20 * gib)
		period := time.Duration(2+random.IntN(23)) * time.Hour
		used := func(at time.Duration) uint64 {
			if at < 3*day && at%period < time.Minute {
				return base + 20*gib
			}
			return base
		}
		shrinks := simulate(5*day, false, used)
		if len(shrinks) != 2 || shrinks[0] > 2*time.Minute || shrinks[1] < 3*day {
			t.Fatalf("with a job every %v for three days, the image shrinks after %v", period, shrinks)
		}
		if shrinks := simulate(2*period, true, used); len(shrinks) != 2 {
			t.Fatalf("with a job every %v on a full host, the image shrinks after %v", period, shrinks)
		}
	}
}

func TestAnImageThatCannotShrinkSeldomTries(t *testing.T) {
	var timer shrinkTimer
	attempts := 0
	for at := time.Duration(0); at < 36*time.Hour; at += shrinkInterval {
		if timer.observe(occupancy{size: 20 * gib, used: gib}, time.Unix(0, 0).Add(at)) {
			attempts++
		}
	}
	if attempts != 3 {
		t.Errorf("it has tried %d times in 36 hours", attempts)
	}
}
