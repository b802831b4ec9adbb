package collector

import (
	"context"
	"errors"
	"runtime"
	"testing"
)

// adaptTimes adapts GOGC so many times, each time after rate more bytes were
// allocated, with nothing to release.
func adaptTimes(p *Pace, times int, use, rate uint64) {
	for range times {
		p.adapt(use, p.before+rate, 0)
	}
}

func TestUnusedMemoryIsReleasedWhenTheProcessBecomesIdle(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		what       string
		use, spare uint64
		want       int
	}{
		{"much is unused", 100 * mib, 50 * mib, 1},
		{"little is unused", 10 * mib, 4 * mib, 0},
		{"a small part is unused", 1000 * mib, 100 * mib, 0},
	} {
		released := 0
		p := &Pace{set: func(int) {}, release: func() { released++ }, before: 1}
		p.adapt(c.use, p.before+100*mib, c.spare)
		if released != 0 {
			t.Errorf("%s: released while busy", c.what)
		}
		for range 2 * idleAfter {
			p.adapt(c.use, p.before+mib, c.spare)
		}
		if released != c.want {
			t.Errorf("%s: released %d times, want %d", c.what, released, c.want)
		}
	}
}

func TestGOGCFollowsTheLoad(t *testing.T) {
	const mib = 1 << 20
	changes := 0
	p := &Pace{set: func(int) { changes++ }, percent: whileStarting, before: 1, idle: idleAfter, steady: growAfter}
	for _, step := range []struct {
		what      string
		times     int
		use, rate uint64
		want      int
	}{
		{"idle with a small heap", 1, 8 * mib, mib, 50},
		{"busy", 1, 8 * mib, 100 * mib, 800},
		{"a short pause", idleAfter - 1, 8 * mib, mib, 800},
		{"idle again", 1, 8 * mib, mib, 50},
		{"busy, and the heap grows", 1, 24 * mib, 100 * mib, 133},
		{"it continues to grow", 1, 200 * mib, 100 * mib, growPercent},
		{"it stops growing", growAfter, 200 * mib, 100 * mib, busyPercent},
		{"it shrinks", 1, 180 * mib, 100 * mib, busyPercent},
		{"it fluctuates", 1, 210 * mib, 100 * mib, busyPercent},
		{"idle with a large heap", idleAfter, 200 * mib, mib, idlePercent},
		{"busy with a large heap", 1, 200 * mib, 20 * mib, busyPercent},
		{"busy with a tiny heap", 1, mib, 20 * mib, maxPercent},
	} {
		adaptTimes(p, step.times, step.use, step.rate)
		if p.percent != step.want {
			t.Errorf("%s: %d %%, want %d", step.what, p.percent, step.want)
		}
	}
	before := changes
	adaptTimes(p, 20, mib, 20*mib)
	if changes != before {
		t.Errorf("the load is the same, but GOGC was set %d times", changes-before)
	}
}

func TestLoadAfterIdlenessIsNoticedAtOnce(t *testing.T) {
	const mib = 1 << 20
	p := &Pace{set: func(int) {}, release: func() {}, before: 1, steady: growAfter}
	adaptTimes(p, idleAfter, 8*mib, mib)
	p.adaptIfBusy(8*mib, p.before+mib, 0)
	if p.percent != 50 {
		t.Errorf("after little load: %d %%", p.percent)
	}
	p.adaptIfBusy(8*mib, p.before+busyRate, 0)
	if p.percent != 800 {
		t.Errorf("after much load: %d %%", p.percent)
	}
}

func TestCollectionsAreNotified(t *testing.T) {
	collected := make(chan struct{}, 1)
	notify(t.Context(), collected)
	for range 3 {
		runtime.GC()
		<-collected
	}
}

func TestMetricsExist(t *testing.T) {
	if _, allocated, _ := measure(); allocated == 0 {
		t.Error("no allocations measured")
	}
}

func TestRunWaitsForTheStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p := &Pace{set: func(int) { t.Error("GOGC was set before the start") }}
	if err := p.Run(ctx, make(chan struct{})); !errors.Is(err, context.Canceled) {
		t.Errorf("error is %v", err)
	}
}
