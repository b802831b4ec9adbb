package overload

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"golang.org/x/time/rate"

	"waypoint/test/must"
)

var seeds = flag.Uint64("seeds", 1, "how many seeds each simulated kind of traffic gets")

const ms = time.Millisecond

// The usual visitors come for all of a run, and anything else during its middle.
var (
	wholeRun = span{0, 80 * time.Second}
	middle   = span{10 * time.Second, 70 * time.Second}
)

func regulars(work distribution) flow {
	return flow{name: "regulars", span: wholeRun, rate: 5, addresses: 5, work: work}
}

// quickAndSlow takes 110 ms on average.
func quickAndSlow() distribution {
	return func(r *rand.Rand) time.Duration {
		if r.IntN(10) == 0 {
			return time.Second
		}
		return 11 * ms
	}
}

// bearable returns traffic that stays below the capacity of its app.
func bearable() map[string]scenario {
	page := constant(100 * ms)
	steady := func(rate float64, work distribution) flow { return flow{span: wholeRun, rate: rate, work: work} }
	surge := func(rate float64, work distribution) flow { return flow{span: middle, rate: rate, work: work} }
	polls := func(idle distribution, patience time.Duration) flow {
		return flow{span: middle, rate: 40, atOnce: 1000, work: constant(ms), idle: idle, patience: patience}
	}
	slowdown := func(ramp, by time.Duration) func(time.Duration) time.Duration {
		return func(at time.Duration) time.Duration {
			return time.Duration(float64(by) * min(max(float64(at-middle.from)/float64(ramp), 0), 1))
		}
	}
	coldCache := func(at time.Duration) time.Duration { return max(2*time.Second-at/10, 0) }
	pause := span{20 * time.Second, 28 * time.Second}
	patient := flow{span: wholeRun, rate: 25, work: page, patience: 30 * time.Second}

	return map[string]scenario{
		"nine tenths of the capacity": {app: app{workers: 4}, flows: []flow{steady(36, exponential(100*ms))}},
		"quick and slow pages":        {app: app{workers: 4}, flows: []flow{steady(27, quickAndSlow())}},
		"shared cores":                {app: app{workers: 2, slice: 10 * ms}, flows: []flow{steady(13, quickAndSlow())}},
		"a surge of slow pages":       {flows: []flow{regulars(constant(10 * ms)), surge(100, between(time.Second, 3*time.Second))}},
		"a surge of long tails":       {flows: []flow{regulars(constant(10 * ms)), surge(100, exponential(time.Second))}},
		"long polls":                  {flows: []flow{regulars(page), polls(constant(25*time.Second), time.Minute)}},
		"only long polls":             {flows: []flow{polls(between(0, 30*time.Second), time.Minute)}},
		"long polls that time out":    {flows: []flow{regulars(page), polls(exponential(time.Minute), 10*time.Second)}},
		"a database slows at once":    {app: app{extra: slowdown(ms, 2*time.Second)}, flows: []flow{steady(100, page)}},
		"a database slows quickly":    {app: app{extra: slowdown(2*time.Second, 2*time.Second)}, flows: []flow{steady(100, page)}},
		"a database slows gradually":  {app: app{extra: slowdown(20*time.Second, 3*time.Second)}, flows: []flow{steady(100, page)}},
		"a cold cache":                {app: app{extra: coldCache}, flows: []flow{steady(100, exponential(100*ms))}},
		"a pause for an update":       {app: app{workers: 4, held: pause}, flows: []flow{patient}},
		"a frozen app":                {app: app{workers: 4, frozen: pause}, flows: []flow{patient}},
		"a burst":                     {app: app{workers: 4}, flows: []flow{regulars(page), {span: middle, atOnce: 150, work: page}}},
		"a patient burst": {
			app: app{workers: 4}, flows: []flow{regulars(page), {span: middle, atOnce: 1000, work: page, patience: time.Minute}},
		},
	}
}

// forEach runs a test for each scenario and each seed. Even seeds have three servers, and odd ones a single one.
func forEach(t *testing.T, scenarios map[string]scenario, test func(t *testing.T, s scenario, seed uint64)) {
	for name, s := range scenarios {
		for seed := range *seeds {
			s.servers = []int{3, 1}[seed%2]
			t.Run(fmt.Sprintf("%s, %d servers, seed %d", name, s.servers, seed), func(t *testing.T) { test(t, s, seed) })
		}
	}
}

func isServed(v *visit) bool  { return v.isServed }
func isRefused(v *visit) bool { return v.isRefused }

func TestBelowItsCapacityAnAppLosesNoVisitor(t *testing.T) {
	forEach(t, bearable(), func(t *testing.T, s scenario, seed uint64) {
		limited := s.run(t, seed, true)
		if refused := count(limited, isRefused); refused > 0 {
			t.Errorf("%d of %d requests were refused, want none", refused, len(limited))
		}

		// An experiment delays requests for a moment, which is too much for some whose pages are slow anyway.
		got := count(limited, isServed)
		if got == len(limited) {
			return
		}
		if want := count(s.run(t, seed, false), isServed); got*100 < want*93 {
			t.Errorf("%d requests were served, want about %d, as without a limiter", got, want)
		}
	})
}

// crowded returns an app whose capacity the second flow exceeds by a factor.
func crowded(a app, work distribution, mean time.Duration, factor float64) scenario {
	capacity := float64(a.workers*orDefault(a.instances, 1)) / mean.Seconds()
	few := regulars(work)
	few.rate = min(few.rate, capacity/4)
	return scenario{app: a, flows: []flow{few, {name: "crowd", span: middle, rate: factor * capacity, work: work}}}
}

func TestAnOverloadedAppServesNearItsCapacity(t *testing.T) {
	four, page := app{workers: 4}, constant(100*ms)
	fixed := crowded(four, page, 100*ms, 10)
	fixed.limit = 6
	polled := crowded(four, page, 100*ms, 3)
	polled.flows = append(polled.flows, flow{span: wholeRun, rate: 10, work: constant(ms), idle: constant(25 * time.Second), patience: time.Minute})
	withAssets := crowded(four, page, 100*ms, 3)
	withAssets.flows = append(withAssets.flows, flow{span: wholeRun, rate: 50, work: constant(0), idle: constant(ms), isAsset: true})
	frozen := crowded(app{workers: 4, frozen: span{middle.from, middle.from + 6*time.Second}}, page, 100*ms, 2)

	// Each case has the shares of the capacity that is used, and of the regulars' requests that take at most 3 s.
	for name, c := range map[string]struct {
		scenario
		mean           time.Duration
		useful, prompt float64
	}{
		"slightly":             {crowded(four, page, 100*ms, 1.1), 100 * ms, 0.85, 0.5},
		"3 times":              {crowded(four, page, 100*ms, 3), 100 * ms, 0.9, 0.95},
		"10 times":             {crowded(four, page, 100*ms, 10), 100 * ms, 0.9, 0.95},
		"three instances":      {crowded(app{workers: 4, instances: 3}, between(95*ms, 105*ms), 100*ms, 10), 100 * ms, 0.9, 0.95},
		"varying pages":        {crowded(four, exponential(100*ms), 100*ms, 5), 100 * ms, 0.8, 0.6},
		"quick and slow pages": {crowded(four, quickAndSlow(), 110*ms, 5), 110 * ms, 0.8, 0.5},
		"many workers":         {crowded(app{workers: 50}, between(500*ms, 1500*ms), time.Second, 3), time.Second, 0.8, 0.5},
		"slow pages":           {crowded(four, constant(time.Second), time.Second, 3), time.Second, 0.7, 0},
		"shared cores":         {crowded(app{workers: 2, slice: 10 * ms}, between(50*ms, 150*ms), 100*ms, 3), 100 * ms, 0.7, 0.5},
		"a fixed limit":        {fixed, 100 * ms, 0.9, 0.95},
		"beside long polls":    {polled, 100 * ms, 0.85, 0.9},
		"beside assets":        {withAssets, 100 * ms, 0.85, 0.9},
		"after a freeze":       {frozen, 100 * ms, 0.5, 0.5},
	} {
		forEach(t, map[string]scenario{name: c.scenario}, func(t *testing.T, s scenario, seed uint64) {
			visits := s.run(t, seed, true)
			isDuring := func(v *visit) bool { return middle.rest(v.at) > 0 && v.flow.name != "" }
			isRegular := func(v *visit) bool { return isDuring(v) && v.flow.name == "regulars" }

			capacity := float64(s.app.workers*orDefault(s.app.instances, 1)) * float64(middle.until-middle.from) / float64(c.mean)
			useful := float64(count(visits, func(v *visit) bool { return isDuring(v) && v.isServed })) / capacity
			promptly := count(visits, func(v *visit) bool { return isRegular(v) && v.isServed && v.took <= 3*time.Second })
			prompt := float64(promptly) / float64(count(visits, isRegular))
			failedLater := count(visits, func(v *visit) bool { return v.at > middle.until+5*time.Second && !v.isServed })
			t.Logf("useful %.2f, prompt %.2f, %d refused, %d failed later", useful, prompt, count(visits, isRefused), failedLater)

			if useful < c.useful || prompt < c.prompt || failedLater > 0 {
				t.Errorf("want useful >= %.2f, prompt >= %.2f, and no failure after the crowd", c.useful, c.prompt)
			}
		})
	}
}

func TestAFixedLimitOutlastsAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Limiter
		paused, err := l.Enter(t.Context(), Request{Limit: 1})
		must.NoError(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := l.Enter(ctx, Request{Limit: 1}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second request gets %v, want it to wait", err)
		}
		paused.Leave()
		pass(calmAfter)
		wantIdle(t, &l)
	})
}

func TestTheReportNamesWhoAsksMost(t *testing.T) {
	var l Limiter
	if r := l.Report(); r != nil {
		t.Fatalf("report = %v, want none before a refusal", r)
	}

	for i := range 3 * crowdSample {
		l.crowd.add(Request{Path: fmt.Sprint("/tags/secret-", i), Agent: "Bot\xff" + strings.Repeat("x", 1000)})
	}
	l.crowd.noteRefusal(time.Now())
	l.crowd.add(Request{Path: "/later"})

	r := l.Report()
	if want := map[string]uint32{"/tags/*": crowdSample}; r.Refused != 1 || !maps.Equal(r.Paths, want) {
		t.Errorf("report = %v, want one refusal and the paths %v", r, want)
	}
	for agent := range r.Agents {
		if len(agent) > 2*maxText || !utf8.ValidString(agent) {
			t.Errorf("the user agent is %q, want short and valid text", agent)
		}
	}
}

func TestKnownAddressesAreBoundedAndKeptWhileTheyReturn(t *testing.T) {
	var known visitors
	began, regular := time.Now(), netip.MustParseAddr("192.0.2.1")
	for i := range 10 * generationSize {
		now := began.Add(time.Duration(i) * time.Second)
		if i%1000 == 0 {
			known.add(regular, now)
		}
		known.add(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), now)
	}

	if n := len(known.current) + len(known.previous); n > 2*generationSize {
		t.Errorf("%d addresses are kept, want at most %d", n, 2*generationSize)
	}
	if !known.wasServedBefore(regular, began.Add(time.Second)) {
		t.Error("the regular visitor counts as new, want the time of the first visit")
	}
}

func TestAKnownCrawlerLosesItsPriority(t *testing.T) {
	var l Limiter
	now, crawler := time.Now(), Request{Visitor: netip.MustParseAddr("192.0.2.1")}
	l.known.add(crawler.Visitor, now.Add(-time.Minute))
	e := &episode{gauge: &gauge{began: now}, priority: map[netip.Addr]*rate.Limiter{}}

	preferred := 0
	for range 1000 {
		if e.classOf(crawler, &l.known, now) == ofKnownVisitor {
			preferred++
		}
	}
	if preferred != priorityBurst {
		t.Errorf("%d of its requests go first, want %d", preferred, priorityBurst)
	}
}
