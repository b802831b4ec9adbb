package overload

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// This file simulates visitors, servers and an app in virtual time.

// app has workers that take requests in their order, and finish them whether or not the visitor is still there.
type app struct {
	workers   int // of each instance; 0: it serves any number at once
	instances int // 0: 1
	// slice makes the workers cores, which all requests share in turns of this length.
	slice time.Duration
	// extra returns what a request that begins at a time takes in addition, without using a worker. It may be nil.
	extra func(at time.Duration) time.Duration
	// frozen is a span in which the app finishes nothing, and held one in which the servers send it nothing.
	frozen, held span
}

type span struct{ from, until time.Duration }

func (s span) rest(at time.Duration) time.Duration {
	if at < s.from {
		return 0
	}
	return max(s.until-at, 0)
}

// flow is a kind of traffic.
type flow struct {
	name string
	span
	rate      float64 // arrivals per second
	atOnce    int     // further arrivals at the flow's beginning
	addresses int     // 0: 2,000
	work      distribution
	idle      distribution  // a time that needs no worker, as that of a long poll; it may be nil
	patience  time.Duration // 0: 5 s
	isAsset   bool
}

type distribution func(*rand.Rand) time.Duration

func constant(d time.Duration) distribution { return func(*rand.Rand) time.Duration { return d } }

func between(low, high time.Duration) distribution {
	return func(r *rand.Rand) time.Duration { return low + time.Duration(r.Int64N(int64(high-low))) }
}

func exponential(mean time.Duration) distribution {
	return func(r *rand.Rand) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
}

// visit is a request, and what has become of it.
type visit struct {
	flow       *flow
	at         time.Duration
	work, idle time.Duration
	request    Request
	server     int
	choices    [2]int // the instances of which it goes to the less busy one

	took                time.Duration
	isServed, isRefused bool
}

type scenario struct {
	app     app
	flows   []flow
	servers int // 0: 1
	limit   int // see Request.Limit
}

// draw returns the visits of a seed, the earliest first.
func (s scenario) draw(seed uint64) (visits []*visit) {
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range s.flows {
		f := &s.flows[i]
		add := func(at time.Duration) {
			n := random.IntN(orDefault(f.addresses, 2000))
			addr := netip.AddrFrom4([4]byte{10, byte(i), byte(n >> 8), byte(n)})
			v := &visit{flow: f, at: at, work: f.work(random), server: n % orDefault(s.servers, 1)}
			v.request = Request{Visitor: addr, IsAsset: f.isAsset, Limit: s.limit, Path: "/" + f.name + "/page", Agent: f.name}
			instances := orDefault(s.app.instances, 1)
			v.choices[0] = random.IntN(instances)
			v.choices[1] = (v.choices[0] + 1 + random.IntN(max(instances-1, 1))) % instances
			if f.idle != nil {
				v.idle = f.idle(random)
			}
			visits = append(visits, v)
		}

		for n := range f.atOnce {
			add(f.from + time.Duration(n)*time.Microsecond)
		}
		for at := f.from; f.rate > 0; add(at) {
			at += time.Duration(random.ExpFloat64() / f.rate * float64(time.Second))
			if at >= f.until {
				break
			}
		}
	}
	slices.SortFunc(visits, func(a, b *visit) int { return int(a.at - b.at) })
	return visits
}

func orDefault[T comparable](value, otherwise T) T {
	var zero T
	if value == zero {
		return otherwise
	}
	return value
}

// world is a run of a scenario.
type world struct {
	app
	began    time.Time
	busy     []chan struct{}    // for each instance, with a value for each busy worker
	sent     [3][3]atomic.Int32 // by server and instance: the requests that the server waits for
	limiters []Limiter          // none: the requests go straight to the app
}

// run returns the visits of a seed after all have ended.
func (s scenario) run(t *testing.T, seed uint64, isLimited bool) []*visit {
	visits := s.draw(seed)
	synctest.Test(t, func(t *testing.T) {
		w := &world{app: s.app, began: time.Now()}
		for range orDefault(s.app.instances, 1) {
			w.busy = append(w.busy, make(chan struct{}, orDefault(s.app.workers, 1<<20)))
		}
		if isLimited {
			w.limiters = make([]Limiter, orDefault(s.servers, 1))
		}
		for i := range w.limiters {
			w.limiters[i].OnQueue = func() { time.AfterFunc(150*time.Millisecond, w.join) }
		}

		var all sync.WaitGroup
		for _, v := range visits {
			pass(v.at - w.now())
			all.Go(func() { w.visit(t.Context(), v) })
		}
		all.Wait()

		pass(3 * calmAfter)
		for i := range w.limiters {
			wantIdle(t, &w.limiters[i])
		}
	})
	return visits
}

func wantIdle(t *testing.T, l *Limiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.episode != nil || l.taken != 0 || l.counted.Len() != 0 {
		t.Errorf("afterward: limit %t, %d places, %d counted; want none", l.episode != nil, l.taken, l.counted.Len())
	}
}

// pass lets virtual time go by.
func pass(d time.Duration) {
	if d > 0 {
		<-time.After(d)
	}
}

func (w *world) join() {
	for i := range w.limiters {
		w.limiters[i].Join()
	}
}

func (w *world) now() time.Duration { return time.Since(w.began) }

// visit does what a server does with a request.
func (w *world) visit(ctx context.Context, v *visit) {
	ctx, leave := context.WithTimeout(ctx, orDefault(v.flow.patience, 5*time.Second))
	defer leave()

	var place *Place
	if w.limiters != nil {
		var err error
		place, err = w.limiters[v.server].Enter(ctx, v.request)
		if err != nil {
			v.isRefused, v.took = errors.Is(err, ErrRefused), w.now()-v.at
			return
		}
	}
	pass(w.held.rest(w.now()))
	if ctx.Err() != nil {
		place.Leave()
		return
	}

	sent, instance := &w.sent[v.server], v.choices[0]
	if sent[v.choices[1]].Load() < sent[instance].Load() {
		instance = v.choices[1]
	}
	sent[instance].Add(1)
	release := sync.OnceFunc(func() { sent[instance].Add(-1) })
	defer release()

	place.Sending()
	stop := context.AfterFunc(ctx, func() {
		if !place.Abandon() {
			place.Leave()
			release()
		}
	})
	w.serve(v, w.busy[instance])
	v.isServed, v.took = stop(), w.now()-v.at
	place.Answered()
}

func (w *world) serve(v *visit, busy chan struct{}) {
	for left := v.work; left > 0; {
		turn := min(left, orDefault(w.slice, left))
		busy <- struct{}{}
		pass(turn)
		pass(w.frozen.rest(w.now()))
		<-busy
		left -= turn
	}

	pass(v.idle)
	if w.extra != nil {
		pass(w.extra(w.now()))
	}
}

// count returns how many visits meet a condition.
func count(visits []*visit, meets func(*visit) bool) (n int) {
	for _, v := range visits {
		if meets(v) {
			n++
		}
	}
	return n
}
