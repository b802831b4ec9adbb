package overload

import (
	"container/list"
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"
)

const (
	// MinPatience is how long a visitor must have waited for leaving to count. Browsers cancel requests all the time.
	MinPatience = 1500 * time.Millisecond
	// quickAsset is the time below which the answer for an asset says nothing. A web server in front of the app's
	// workers may have given it.
	quickAsset = 100 * time.Millisecond
	// slowRise is the longest time between two steps of a queue that grows under a slight overload.
	slowRise = 15 * time.Second
	// refutedFor is how long a useless limit is remembered.
	refutedFor = 30 * time.Second
)

// ErrRefused says that an overloaded app will not get a request.
var ErrRefused = errors.New("the app is overloaded")

// Request is what a Limiter needs to know of a request.
type Request struct {
	Visitor netip.Addr
	IsAsset bool // it asks for a style, a script, a picture or the like
	// Limit is the number of requests that the app may have at a time. With 0, the limit adapts.
	Limit int
	// Path and Agent only serve the Report.
	Path, Agent string
}

// Limiter decides when the requests for one app are sent. Its zero value is ready, and it is safe for concurrent use.
type Limiter struct {
	// OnQueue is called when the limiter has found a standing queue. It should make the other servers call Join, must not
	// block, and may be nil.
	OnQueue func()

	mu      sync.Mutex
	counted list.List // of *Place: those that no answer has overtaken, in the order in which they were sent
	taken   int       // all places, also the overtaken ones
	fixed   int       // Request.Limit of the newest request

	sent, front uint64 // the numbers of the newest request that was sent, and of the newest that was answered
	answers     int    // that have reached their visitors
	last        sample
	rise        staircase
	refutedAt   time.Time // when a limit was last found to be useless
	unanswered  int       // the visitors who have given up since the last leading answer

	known   visitors
	episode *episode // nil while the limiter only watches
	crowd   crowd
}

// Place is the permission to send a request to the app. Its methods do nothing for nil.
type Place struct {
	limiter *Limiter
	request Request
	arrived time.Time

	turn    chan error    // gets the decision about a request that has to wait
	queue   *list.List    // the list in which the request waits, or nil
	element *list.Element // of queue or of Limiter.counted; nil once it is overtaken

	number        uint64 // in the order of sending; 0 before that
	sentAt        time.Time
	ahead         int
	answersBefore int

	isAbandoned, hasEnded bool
}

// Enter returns a place, as soon as the request may be sent. The caller must end it with Answered or Leave. The error is
// ErrRefused, or the cause of ctx.
func (l *Limiter) Enter(ctx context.Context, r Request) (*Place, error) {
	p := &Place{limiter: l, request: r, arrived: time.Now()}
	if l.admitOrQueue(p) {
		return p, nil
	}

	select {
	case err := <-p.turn:
		if err != nil {
			return nil, err
		}
		return p, nil
	case <-ctx.Done():
	}

	// The turn may have come at the same moment.
	if !l.stopWaiting(p) && <-p.turn == nil {
		p.Leave()
	}
	return nil, context.Cause(ctx)
}

// admitOrQueue reports whether a request has got a place at once.
func (l *Limiter) admitOrQueue(p *Place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fixed = p.request.Limit
	if l.episode == nil && !l.hasRoom() {
		l.beginEpisode(p.arrived)
	}

	e := l.episode
	if e != nil {
		e.arrivals.add(p.arrived)
		l.crowd.add(p.request)
		l.admitWaiting() // A fixed limit may have changed.
	}
	if l.hasRoom() {
		l.take(p)
		return true
	}

	p.turn = make(chan error, 1)
	p.queue = &e.queues[e.classOf(p.request, &l.known, p.arrived)]
	p.element = p.queue.PushBack(p)
	return false
}

// stopWaiting takes a request out of its queue, and reports whether it was still there.
func (l *Limiter) stopWaiting(p *Place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.queue == nil {
		return false
	}

	p.dequeue()
	if now := time.Now(); now.Sub(p.arrived) >= MinPatience {
		l.episode.departures.add(now)
	}
	return true
}

func (p *Place) dequeue() {
	p.queue.Remove(p.element)
	p.queue, p.element = nil, nil
}

func (l *Limiter) hasRoom() bool {
	if l.fixed > 0 {
		return l.taken < l.fixed
	}
	return l.episode == nil || l.counted.Len() < int(l.episode.limit)
}

func (l *Limiter) take(p *Place) {
	if l.episode != nil {
		l.episode.noteAdmission(time.Now())
	}
	l.taken++
	p.element = l.counted.PushBack(p)
}

// Sending is called before each attempt to send the request. The time until then is not the app's.
func (p *Place) Sending() {
	if p == nil {
		return
	}
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.hasEnded || p.isAbandoned {
		return
	}

	if p.element == nil {
		p.element = l.counted.PushBack(p)
	}
	l.counted.MoveToBack(p.element)
	l.sent++
	p.number, p.sentAt = l.sent, time.Now()
	p.ahead, p.answersBefore = l.counted.Len(), l.answers
}

// Abandon is called when the visitor leaves a request that the app has. It reports whether the caller should still wait
// for the answer, because the app is short of places and works on.
func (p *Place) Abandon() bool {
	if p == nil {
		return false
	}
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.hasEnded || p.isAbandoned {
		return false
	}

	p.isAbandoned = true
	now := time.Now()

	// A request that was overtaken is slow by itself, and one that has mostly waited here says nothing about the app.
	if p.number > l.front && now.Sub(p.sentAt) >= max(MinPatience, 2*p.sentAt.Sub(p.arrived)) {
		l.noteDeparture(p, now)
	}
	return l.episode != nil
}

// noteDeparture handles a visitor who has given up on a request that may have stood in the app's queue.
func (l *Limiter) noteDeparture(p *Place, now time.Time) {
	l.unanswered++
	servesNobody := l.answers == p.answersBefore
	if l.episode != nil {
		l.episode.noteDeparture(now.Sub(p.sentAt), servesNobody, now)
		return
	}

	// A slight overload never outpaces the app clearly. And once its queue is longer than all patience, no answer is seen.
	isLost := l.unanswered >= minBacklog/2 && servesNobody
	if l.counted.Len() >= minBacklog && (l.rise.hasRisen(now, slowRise) || isLost) {
		l.last = sample{took: now.Sub(p.sentAt), ahead: p.ahead}
		l.noteQueue(now)
	}
}

// Answered ends a place whose answer has begun. Only the first call of Answered or Leave counts.
func (p *Place) Answered() { p.end(true) }

// Leave ends a place without an answer.
func (p *Place) Leave() { p.end(false) }

func (p *Place) end(isAnswered bool) {
	if p == nil {
		return
	}
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.hasEnded {
		return
	}

	if isAnswered {
		l.noteAnswer(p, time.Now())
	}
	l.overtake(p)
	p.hasEnded = true
	l.taken--
	l.admitWaiting()
}

// overtake stops counting a place as a part of the app's queue.
func (l *Limiter) overtake(p *Place) {
	if p.element == nil {
		return
	}
	l.counted.Remove(p.element)
	p.element = nil
}

func (l *Limiter) noteAnswer(p *Place, now time.Time) {
	if l.episode == nil {
		l.known.add(p.request.Visitor, now)
	} else {
		l.episode.answers.add(now)
	}

	took := now.Sub(p.sentAt)
	if p.request.IsAsset && took < quickAsset {
		return
	}
	if !p.isAbandoned {
		l.answers++
	}
	if p.number <= l.front {
		return
	}

	l.front = p.number
	l.unanswered = 0
	for p.element != nil {
		l.overtake(l.counted.Front().Value.(*Place))
	}

	l.last = sample{took: took, ahead: p.ahead, behind: l.counted.Len(), answers: l.answers - p.answersBefore}
	if l.episode != nil {
		l.episode.learn(l.last, now)
		return
	}
	l.rise.add(l.last, now)
	// After a useless limit, only visitors who give up justify another one.
	if l.rise.hasRisen(now, took) && l.last.isOutpaced() && now.Sub(l.refutedAt) > refutedFor {
		l.noteQueue(now)
	}
}
