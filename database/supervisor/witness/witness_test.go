package witness

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const tick = heartbeatEvery

// conditions say what fails during a tick.
type conditions struct {
	HeartbeatsLost, AcksLost           bool
	PrimaryLacksLock, WitnessLacksLock bool // the member reaches no server
	PrimaryFrozen, WitnessFrozen       bool
	Delay                              time.Duration // of all that is sent
}

type delivery struct {
	at     time.Duration
	arrive func()
}

// world has a primary, its witness and the lock. Datagrams and changes of the lock can arrive late and out of order.
type world struct {
	now      time.Duration
	primary  primaryState
	witness  witnessState
	lock     view
	underway []delivery
	fenced   bool
}

func newWorld() *world {
	return &world{lock: view{holdsLock: true, valid: permit{Leader: 1}, replica: peer{"db-2", "127.0.0.2"}}}
}

func (w *world) send(c conditions, arrive func()) {
	w.underway = append(w.underway, delivery{w.now + c.Delay, arrive})
}

func (w *world) run(t rapid.TB, d time.Duration, c conditions) {
	for end := w.now + d; w.now < end; w.now += tick {
		if !c.PrimaryFrozen {
			w.runPrimary(c)
		}
		if !c.WitnessFrozen {
			w.runWitness(c)
		}
		for {
			due := slices.IndexFunc(w.underway, func(d delivery) bool { return d.at <= w.now })
			if due < 0 {
				break
			}
			w.underway[due].arrive()
			w.underway = slices.Delete(w.underway, due, due+1)
		}
		if !w.lock.holdsLock && !w.fenced && !c.PrimaryFrozen {
			t.Fatalf("at %s the primary runs without its lock", w.now)
		}
	}
}

func (w *world) runPrimary(c conditions) {
	if !c.PrimaryLacksLock {
		var withdraw bool
		w.primary, withdraw = decidePermit(w.primary, w.lock, !w.fenced, w.now)
		if withdraw {
			w.send(c, func() { w.lock.valid.Withdrawn++ })
		}
	}
	w.fenced = w.fenced || w.primary.mustFence(w.now)
	if c.HeartbeatsLost || c.WitnessFrozen || !w.primary.sends(w.now) {
		return
	}
	h := w.primary.heartbeat(w.now)
	w.send(c, func() {
		var acknowledge bool
		w.witness, acknowledge = w.witness.afterHeartbeat(h, w.now)
		if acknowledge && !c.AcksLost {
			w.send(c, func() { w.primary = w.primary.afterAck(h, w.now) })
		}
	})
}

func (w *world) runWitness(c conditions) {
	var due permit
	w.witness, due = decideRelease(w.witness, w.now)
	if due.given() && !c.WitnessLacksLock {
		w.send(c, func() {
			if due == w.lock.valid {
				w.lock.holdsLock = false
				w.lock.valid.Leader = 0
			}
		})
	}
}

func TestAPrimaryNeverRunsAfterItsWitnessHasReleasedTheLock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		w.run(t, time.Second, conditions{})
		for range 12 {
			c := rapid.Make[conditions]().Draw(t, "conditions")
			c.Delay = rapid.SampledFrom([]time.Duration{0, 0, tick, 2 * time.Second, 9 * time.Second}).Draw(t, "delay")
			w.run(t, time.Duration(rapid.IntRange(1, 50).Draw(t, "ticks"))*tick, c)
			if rapid.IntRange(0, 9).Draw(t, "restart of the witness") == 9 {
				w.witness = witnessState{}
			}
		}
	})
}

func TestOnlyAPrimaryThatReachesNobodyIsReplaced(t *testing.T) {
	isolated := conditions{HeartbeatsLost: true, PrimaryLacksLock: true}
	for name, c := range map[string]struct {
		fault    conditions
		lasts    time.Duration
		replaced bool
	}{
		"frozen for 7 s":   {conditions{PrimaryFrozen: true}, 7 * time.Second, true},
		"cut off for 7 s":  {isolated, 7 * time.Second, true},
		"receives nothing": {conditions{AcksLost: true, PrimaryLacksLock: true}, 14 * time.Second, true},
		"frozen for 5 s":   {conditions{PrimaryFrozen: true}, 5 * time.Second, false},
		"cut off for 5 s":  {isolated, 5 * time.Second, false},
		"servers away":     {conditions{PrimaryLacksLock: true, WitnessLacksLock: true}, time.Minute, false},
		"witness frozen":   {conditions{WitnessFrozen: true}, 10 * time.Second, false},
		"heartbeats lost":  {conditions{HeartbeatsLost: true}, time.Minute, false},
		"answers lost":     {conditions{AcksLost: true}, time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.run(t, time.Second, conditions{})
			w.run(t, c.lasts, c.fault)
			w.run(t, time.Minute, conditions{})
			if w.fenced != c.replaced || w.lock.holdsLock == c.replaced || w.primary.permit.given() == c.replaced {
				t.Errorf("want replaced = %v, got %+v", c.replaced, w)
			}
		})
	}
}

// A member that release 0.2 has started answers no heartbeat.
func TestAReplicaThatHasNeverAnsweredGetsNoPermit(t *testing.T) {
	w := newWorld()
	w.run(t, time.Second, conditions{AcksLost: true})
	w.run(t, time.Minute, conditions{HeartbeatsLost: true, PrimaryLacksLock: true})
	if w.fenced || !w.lock.holdsLock {
		t.Errorf("the lock has ended early: %+v", w)
	}
}

func TestOnlyAStrictlySynchronousReplicaIsAWitness(t *testing.T) {
	const strict = `{"synchronous_mode_strict": true}`
	for _, c := range []struct {
		config, sync string
		want         peer
	}{
		{strict, `{"leader": "db-1", "sync_standby": "db-2"}`, peer{"db-2", "127.0.0.2"}},
		{`{"synchronous_mode": true}`, `{"leader": "db-1", "sync_standby": "db-2"}`, peer{}},
		{strict, `{"leader": "db-1", "sync_standby": null}`, peer{}},
		{strict, `{"leader": "db-3", "sync_standby": "db-2"}`, peer{}},
		{strict, `{"leader": "db-1", "sync_standby": "db-3,db-2"}`, peer{"db-2", "127.0.0.2"}},
		{strict, ``, peer{}},
	} {
		l := &lock{prefix: "/p/", member: "db-1"}
		got := l.readingOf([]keyValue{
			{[]byte("/p/leader"), []byte("db-1"), 4},
			{[]byte("/p/config"), []byte(c.config), 5},
			{[]byte("/p/sync"), []byte(c.sync), 6},
			{[]byte("/p/members/db-2"), []byte(`{"api_url": "http://127.0.0.2:8008/patroni"}`), 7},
			{[]byte(withdrawnKey), nil, 8},
		}).about("db-2")
		if got != (view{holdsLock: true, valid: permit{Leader: 4, Withdrawn: 8}, replica: c.want}) {
			t.Errorf("%s with %s gives %+v", c.config, c.sync, got)
		}
	}
}

func TestEachOfTwoWitnessesGetsThePermit(t *testing.T) {
	r := reading{view: view{holdsLock: true, valid: permit{Leader: 1}}, replicas: []peer{{"db-2", "127.0.0.2"}, {"db-3", "127.0.0.3"}}}
	all := map[string]primaryState{}
	now := time.Second
	// exchange lets some witnesses answer for a while, and returns those that have the valid permit afterward.
	exchange := func(answering ...string) (permitted []string) {
		for end := now + 2*withdrawAfter; now < end; now += tick {
			if decidePermits(all, r, true, now) {
				r.valid.Withdrawn++
			}
			for _, name := range answering {
				all[name] = all[name].afterAck(all[name].heartbeat(now), now)
			}
		}

		for name, s := range all {
			if s.mustFence(now) {
				t.Errorf("the primary stops for %s, although it reaches the servers", name)
			}
			if s.permit == r.valid {
				permitted = append(permitted, name)
			}
		}
		return slices.Sorted(slices.Values(permitted))
	}

	if got := exchange("db-2", "db-3"); !slices.Equal(got, []string{"db-2", "db-3"}) {
		t.Errorf("%v have the permit, want both witnesses", got)
	}
	if got := exchange("db-3"); !slices.Equal(got, []string{"db-3"}) || r.valid.Withdrawn != 1 {
		t.Errorf("%v have the permit after %d withdrawals, want the witness that answers after one", got, r.valid.Withdrawn)
	}

	r.replicas = r.replicas[1:]
	exchange("db-3")
	if len(all) != 1 || !all["db-3"].mustFence(now+fenceAfter) {
		t.Errorf("the primary remembers %+v, want only db-3, whose silence stops it", all)
	}
}

func FuzzOnlySignedHeartbeatsAreAccepted(f *testing.F) {
	own := socket{key: []byte("token")}
	h := heartbeat{Witness: "db-2", Permit: permit{Leader: 4}, SentAt: time.Second}
	f.Add(own.encode(h))
	f.Add(socket{key: []byte("of another database")}.encode(h))
	f.Add([]byte("short"))
	f.Fuzz(func(t *testing.T, datagram []byte) {
		got, ok := own.decode(datagram)
		if ok != slices.Equal(datagram, own.encode(h)) || ok && got != h {
			t.Errorf("%q gives %+v, %v", datagram, got, ok)
		}
	})
}
