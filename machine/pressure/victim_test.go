package pressure

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"waypoint/internal/rank"
)

const mib = 1 << 20

// observed returns a candidate that has grown evenly from one size in MiB to another, at the end of a day.
func observed(class rank.Class, from, to uint64, span time.Duration) candidate {
	var h history
	end := time.Unix(1e9, 0)
	h.add(end.Add(-24*time.Hour), from*mib)
	for step := range uint64(1001) {
		h.add(end.Add(span/1000*time.Duration(step)-span), from*mib+(to-from)*mib*step/1000)
	}
	c := h.candidate()
	c.class = class
	return c
}

func TestALeakDiesBeforeItsSteadyNeighbors(t *testing.T) {
	classes := []rank.Class{rank.Build, rank.Preview, rank.App, rank.Data}
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		leak := observed(classes[r.IntN(4)], 20, 500+r.Uint64N(2000), time.Duration(1+r.IntN(29))*time.Second)
		all := []candidate{leak}
		for range r.IntN(8) {
			class := classes[r.IntN(4)]
			size := r.Uint64N(400)
			if class == rank.App || class == rank.Data {
				size = r.Uint64N(3000)
			}
			all = append(all, observed(class, size, size+r.Uint64N(20), time.Minute))
		}
		r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		if victim, _ := chooseVictim(all, observed("", 500, 520, time.Minute)); victim != leak {
			t.Fatalf("seed %d: the victim is %+v, and the leak is %+v", seed, victim, leak)
		}
		if victim, found := chooseVictim(all, observed("", 500, 4000, time.Second)); found {
			t.Fatalf("seed %d: %+v dies for a program outside of containers", seed, victim)
		}
	}
}

func TestWhoDiesFirst(t *testing.T) {
	starting := observed(rank.App, 0, 200, time.Second)
	for name, pair := range map[string][2]candidate{
		"a slow leak before a starting app":     {observed(rank.App, 100, 2000, 20*time.Hour), starting},
		"a large preview before a starting app": {observed(rank.Preview, 800, 800, time.Hour), starting},
		"a build before an app that grows more": {observed(rank.Build, 0, 150, time.Second), starting},
		"an app before data that grows more":    {starting, observed(rank.Data, 0, 300, time.Second)},
	} {
		if victim, _ := chooseVictim([]candidate{pair[1], pair[0]}, candidate{}); victim != pair[0] {
			t.Errorf("%s: the victim is %+v", name, victim)
		}
	}
}

func TestOnlyGrowthOrThrashingMakesAFullMachineShort(t *testing.T) {
	for s, want := range map[supply]bool{
		{available: 300 * mib, limit: 1400 * mib, used: 1390 * mib}:                                         false,
		{available: 300 * mib, limit: 1400 * mib, used: 1390 * mib, growth: 100 * mib}:                      true,
		{available: 300 * mib, limit: 1400 * mib, used: 1390 * mib, growth: 100 * mib, freeSwap: 900 * mib}: false,
		{available: 300 * mib, limit: 1400 * mib, used: 1390 * mib, isThrashing: true, freeSwap: 900 * mib}: true,
		{available: 900 * mib, limit: 1400 * mib, used: 700 * mib, isThrashing: true, growth: 700 * mib}:    false,
		{available: 100 * mib, used: 1700 * mib, growth: 100 * mib}:                                         false,
		{available: 20 * mib, used: 1780 * mib, growth: 100 * mib}:                                          true,
	} {
		s.total = 2000 * mib
		if s.isShort() != want {
			t.Errorf("%+v is short: %t", s, !want)
		}
	}
}

func TestAStallEndsWithACalmSecond(t *testing.T) {
	const format = "some avg10=0.00 avg60=0.00 avg300=0.00 total=%d\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=7\n"
	var s stall
	want := []time.Duration{0, 1, 2, 0, 1}
	for i, total := range []int{90e6, 90.6e6, 91.5e6, 91.6e6, 92.2e6} {
		if got := s.note(time.Unix(int64(i), 0), fmt.Sprintf(format, total)); got != want[i]*time.Second {
			t.Errorf("in second %d, the stall has lasted %s", i, got)
		}
	}
}
