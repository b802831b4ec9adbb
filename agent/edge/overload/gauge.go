package overload

import (
	"cmp"
	"slices"
	"time"
)

// This file derives a limit from an app's leading answers.

const (
	// A standing queue has at least minBacklog requests and delays them by minDelay. It has grown in minSteps steps,
	// whereas a change to slower pages is a single one.
	minBacklog = 16
	minDelay   = 250 * time.Millisecond
	minSteps   = 2
	// noticeable is the least difference between two response times that counts.
	noticeable = 25 * time.Millisecond

	// allowedQueue is how long requests may wait inside the app. That keeps its workers busy between two answers.
	allowedQueue = 500 * time.Millisecond
	minLimit     = 3

	// A round ends with roundSize leading answers, or with fewer after longRound. Single answers vary too much.
	roundSize = 7
	longRound = time.Second
	// othersLag is how much later the queue that other servers have built in the same app may end.
	othersLag = 500 * time.Millisecond
	// maxExperiment bounds the wait for a quicker answer.
	maxExperiment = 8 * time.Second
)

// sample describes a leading answer.
type sample struct {
	took    time.Duration
	ahead   int // the requests that had a place when this one was sent, with itself
	behind  int // the requests that were sent later, none of which is answered
	answers int // how many answers the app gave while this request was there
}

// rate estimates the app's answers per second, by Little's law.
func (s sample) rate() float64 { return float64(s.ahead) / max(s.took, time.Millisecond).Seconds() }

// staircase follows response times while there is no limit.
type staircase struct {
	base   time.Duration // the response time before the rise
	level  time.Duration // that of the highest step
	steps  int
	stepAt time.Time
}

func (c *staircase) add(s sample, now time.Time) {
	switch {
	case s.behind < minBacklog/4 || c.level == 0:
		*c = staircase{base: s.took, level: s.took}
	case s.took < c.level*7/10:
		*c = staircase{base: min(c.base, s.took), level: s.took}
	case s.took >= c.level*5/4+noticeable:
		c.level, c.stepAt = s.took, now
		c.steps++
	}
}

// hasRisen reports whether answers have become slower step by step, with the last step no longer ago than maxAge.
func (c *staircase) hasRisen(now time.Time, maxAge time.Duration) bool {
	return c.steps >= minSteps && c.level >= minDelay && now.Sub(c.stepAt) <= maxAge
}

// isOutpaced reports whether many requests arrived during an answer, and clearly more than the app answered.
func (s sample) isOutpaced() bool {
	return s.behind >= minBacklog && s.behind >= s.answers*3/2+minBacklog/2
}

// gauge adapts a limit, so that the app has a short queue.
//
// Rising response times may also come from a slow database or a cold cache, and then a limit only makes visitors wait.
// So the first limit is an experiment: it at least halves the load, which must make the app quicker.
type gauge struct {
	limit       float64
	base, usual time.Duration // the response time without a queue: before the limit, and now
	isConfirmed bool          // less load has made the app quicker

	began    time.Time
	burden   time.Duration // the slowest leading answer to a request from before the limit
	provedBy time.Time     // from when the experiment may fail; zero until the first request under the limit

	round      []sample // of requests that were sent since roundBegan
	roundBegan time.Time
	median     sample // of the last round
	peak       sample // the slowest answer or round with which the next rounds are compared
}

// newGauge begins with the newest leading answer, and the number of requests that the app has now.
func newGauge(usual time.Duration, last sample, load int, now time.Time) *gauge {
	g := &gauge{base: usual, usual: usual, peak: last, burden: last.took, began: now, roundBegan: now}
	g.limit = max(min(last.rate()*g.target().Seconds(), float64(load)/3), minLimit)
	return g
}

// noteAdmission is called for each request that gets a place under the limit.
func (g *gauge) noteAdmission(now time.Time) {
	if g.provedBy.IsZero() {
		g.provedBy = now.Add(othersLag)
	}
}

// isRefuted reports whether the experiment has failed. A wrong verdict floods the app, so doubts prolong it.
func (g *gauge) isRefuted(now time.Time) bool {
	if g.isConfirmed || g.provedBy.IsZero() {
		return false
	}

	// If requests have become slower than any before the limit, they have not waited behind those.
	allowed := 3 * g.burden
	if g.median.took >= g.burden {
		allowed = g.burden
	}
	return now.Sub(g.provedBy) > min(allowed, maxExperiment)
}

// isSettled reports whether the limit is known to be about right, so that a higher one would not help.
func (g *gauge) isSettled() bool {
	return g.isConfirmed && (g.median.took <= 2*g.target() || g.limit < minLimit+1)
}

// target is the response time at which the limit is right.
func (g *gauge) target() time.Duration { return g.usual*5/4 + allowedQueue }

// showsQueue reports whether a request has waited inside the app.
func (g *gauge) showsQueue(s sample) bool { return s.took > (g.usual+g.target())/2 }

func (g *gauge) add(s sample, now time.Time) {
	if now.Add(-s.took).Before(g.roundBegan) {
		if !g.isConfirmed && s.took > g.peak.took {
			g.peak = s
		}
		if now.Add(-s.took).Before(g.began) {
			g.burden = max(g.burden, s.took)
		}
		return
	}

	// No queue can stand in front of a request that has taken no longer than usual.
	if s.took <= g.usual*5/4+noticeable {
		g.limit = max(g.limit, 2*float64(s.ahead))
	}

	g.round = append(g.round, s)
	if len(g.round) < roundSize && now.Sub(g.roundBegan) < longRound+s.took {
		return
	}

	slices.SortFunc(g.round, func(a, b sample) int { return cmp.Compare(a.took, b.took) })
	g.median = g.round[len(g.round)/2]
	g.round, g.roundBegan = g.round[:0], now

	g.usual = min(g.usual, g.median.took)
	g.isConfirmed = g.isConfirmed || g.median.took <= g.peak.took*7/10
	if g.isConfirmed {
		g.followGradient()
		g.learnUsual()
	}
}

func (g *gauge) followGradient() {
	gradient := min(max(float64(g.target())/float64(max(g.median.took, 1)), 0.5), 1.5)

	// The extra place draws the limits of several servers toward equal shares.
	fitting := max(float64(g.median.ahead)*gradient+1, minLimit)
	if gradient < 1 {
		g.limit = min(g.limit, fitting)
	} else {
		g.limit = max(g.limit, fitting)
	}
}

// learnUsual notices when half the load has not made the app quicker. It has then become slow for another reason.
func (g *gauge) learnUsual() {
	s := g.median
	switch {
	case s.took <= g.target()*3/2 || s.took < g.peak.took*4/5 || s.ahead > g.peak.ahead:
		g.peak = s
	case 2*s.ahead <= g.peak.ahead:
		g.limit = max(g.limit, float64(g.peak.ahead))
		g.usual, g.peak = s.took, s
	}
}
