package overload

import (
	"container/list"
	"net/netip"
	"time"

	"golang.org/x/time/rate"
)

const (
	// reviewEvery is the time between two looks at an episode.
	reviewEvery = 100 * time.Millisecond
	// calmAfter is how long after the last sign of a queue a limit ends.
	calmAfter = 10 * time.Second
	// maxStall is the longest time without an answer for which slow answers before it are an excuse.
	maxStall = 8 * time.Second
	// minDepartures is how many visitors must give up within a few seconds before anybody is refused.
	minDepartures = 3

	// While the limiter sheds, a request waits for at most maxWait, and that of a known visitor for maxKnownWait.
	maxWait      = time.Second
	maxKnownWait = 5 * time.Second
)

// episode is a time in which an app has a limit.
type episode struct {
	*gauge
	queues   [classCount]list.List // of *Place, the oldest first
	priority map[netip.Addr]*rate.Limiter

	arrivals, answers, departures recentCount

	progressAt time.Time // of the last leading answer, or when places were last freed for lack of one
	queueAt    time.Time // when the app last showed a queue
	wasteAt    time.Time // when visitors last gave up
}

func (l *Limiter) noteQueue(now time.Time) {
	l.beginEpisode(now)
	if l.OnQueue != nil {
		l.OnQueue()
	}
}

// Join begins a limit because another server has found a standing queue in the app. A server that held back alone would
// only leave the queue to the others, and conclude that a limit does not help.
func (l *Limiter) Join() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.episode == nil && l.counted.Len() > 0 {
		l.beginEpisode(time.Now())
	}
}

func (l *Limiter) beginEpisode(now time.Time) {
	l.episode = &episode{
		gauge:      newGauge(l.rise.base, l.last, l.counted.Len(), now),
		priority:   map[netip.Addr]*rate.Limiter{},
		progressAt: now, queueAt: now,
	}
	time.AfterFunc(reviewEvery, l.review)
}

func (e *episode) learn(s sample, now time.Time) {
	e.add(s, now)
	e.progressAt = now
	if e.showsQueue(s) {
		e.queueAt = now
	}
}

// noteDeparture is called when a visitor gives up on a request that the app has had for some time.
func (e *episode) noteDeparture(waited time.Duration, servesNobody bool, now time.Time) {
	e.departures.add(now)
	e.usual = min(e.usual, e.base) // The queue of other servers may have passed for usual.

	// The app may still work through what was abandoned before the limit. No visitor would gain from its end.
	if servesNobody {
		e.queueAt = now
		e.provedBy = now.Add(2 * waited)
	}
}

// review takes the decisions that depend on time. It repeats itself until it has ended the episode.
func (l *Limiter) review() {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, now := l.episode, time.Now()

	// A fixed limit needs no proof. But during a pause, its places are taken by requests that the app does not have.
	if l.fixed > 0 && !l.hasRoom() && l.sent > l.front {
		e.queueAt = now
	}
	isOver := e.isRefuted(now) || now.Sub(e.queueAt) > calmAfter+min(e.usual, calmAfter)
	if l.fixed > 0 {
		isOver = e.next() == nil && !e.isWasting(now) // The end of an episode admits all who wait.
	}
	if isOver {
		l.endEpisode(now)
		return
	}

	// Long polls may have taken all places, and then nothing could overtake them.
	if now.Sub(e.progressAt) > 2*max(e.target(), min(l.last.took, maxStall/2)) {
		e.progressAt = now
		for l.counted.Len() > 0 {
			l.overtake(l.counted.Front().Value.(*Place))
		}
		if !e.isWasting(now) && e.next() != nil {
			e.limit *= 2
		}
	}

	if e.departures.at(now) >= minDepartures {
		e.wasteAt = now
	}
	if e.isWasting(now) && e.cannotCope(now) && (l.fixed > 0 || e.isSettled()) {
		l.refuseLate(now)
	}
	l.admitWaiting()
	time.AfterFunc(reviewEvery, l.review)
}

func (l *Limiter) endEpisode(now time.Time) {
	e := l.episode
	l.episode = nil
	l.rise = staircase{base: e.base, level: e.peak.took}
	if e.isRefuted(now) {
		l.refutedAt = now
	}
	for p := e.next(); p != nil; p = e.next() {
		l.admit(p)
	}
}

// isWasting reports whether visitors have lately given up.
func (e *episode) isWasting(now time.Time) bool { return now.Sub(e.wasteAt) < calmAfter }

// cannotCope reports whether the app is busy and falls behind. It would catch up with a mere burst.
func (e *episode) cannotCope(now time.Time) bool {
	isBusy := now.Sub(e.queueAt) <= 2*time.Second+2*e.target()
	return isBusy && e.arrivals.at(now) >= e.answers.at(now)*5/4+minBacklog
}

// refuseLate refuses the requests that have waited too long.
func (l *Limiter) refuseLate(now time.Time) {
	e := l.episode
	for c := range classCount {
		limit := maxWait
		if c == ofKnownVisitor {
			limit = maxKnownWait
		}

		for queue := &e.queues[c]; queue.Len() > 0; {
			oldest := queue.Front().Value.(*Place)
			if now.Sub(oldest.arrived) < limit {
				break
			}
			oldest.dequeue()
			oldest.turn <- ErrRefused
			e.wasteAt = now // Without the refusal, the visitor would have given up.
			l.crowd.noteRefusal(now)
		}
	}
}

// next returns the request that gets the next place, or nil.
func (e *episode) next() *Place {
	// Once visitors give up, the oldest request is the least likely to be of use.
	isNewestFirst := e.isWasting(time.Now())
	for c := range classCount {
		first := e.queues[c].Front()
		if isNewestFirst {
			first = e.queues[c].Back()
		}
		if first != nil {
			return first.Value.(*Place)
		}
	}
	return nil
}

func (l *Limiter) admitWaiting() {
	for l.episode != nil && l.hasRoom() {
		p := l.episode.next()
		if p == nil {
			return
		}
		l.admit(p)
	}
}

func (l *Limiter) admit(p *Place) {
	p.dequeue()
	l.take(p)
	p.turn <- nil
}

// recentCount counts the events of the last three to six seconds.
type recentCount struct {
	period            int64
	current, previous int
}

func (c *recentCount) add(now time.Time) {
	c.at(now)
	c.current++
}

func (c *recentCount) at(now time.Time) int {
	const seconds = 3
	period := now.Unix() / seconds
	switch period {
	case c.period:
	case c.period + 1:
		*c = recentCount{period: period, previous: c.current}
	default:
		*c = recentCount{period: period}
	}
	return c.current + c.previous
}
