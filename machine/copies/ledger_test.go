package copies

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// proposal is a call of SetConfirmers that is on its way.
type proposal struct {
	quorum
	version uint64
}

// ledgerWorld is a writer's ledger with the cluster's record, and with what the copies really have. A write is named by
// the number of writes up to it.
type ledgerWorld struct {
	random *rand.Rand
	now    time.Time
	ledger ledger
	// wantedAcks is what the cluster asks for.
	wantedAcks int

	recorded  proposal
	inFlight  []proposal
	prepared  *proposal
	readyAt   ticket
	writes    int
	before    map[ticket]int // how many writes there were when a ticket was issued
	has       map[string]int
	confirmed int
}

func (w *ledgerWorld) restart() {
	w.ledger = newLedger(w.recorded.quorum, w.recorded.version)
	w.ledger.wantedAcks = w.wantedAcks
	w.ledger.setCopies([]string{"b", "c"}, func(string) bool { return false }, w.now)
	w.before = map[ticket]int{}
	w.prepared = nil
}

func (w *ledgerWorld) step() {
	l := &w.ledger
	machine := []string{"b", "c"}[w.random.IntN(2)]
	switch w.random.IntN(12) {
	case 0, 1, 2:
		w.writes++
		w.before[l.demand(w.now)] = w.writes
	case 3, 4:
		l.ask(machine, w.now)
		w.has[machine] = max(w.has[machine], w.before[l.issued])
		l.cover(machine, l.issued, w.now)
	case 5:
		l.ask(machine, w.now)
		w.now = w.now.Add(time.Duration(w.random.IntN(6000)) * time.Millisecond)
	case 6:
		if l.needsApproval() {
			l.approve(l.issued, w.now)
		}
	case 7, 8:
		w.propose()
	case 9:
		w.deliver()
	case 10:
		if w.prepared == nil {
			l.learn(w.recorded.quorum, w.recorded.version, w.now)
		}
	case 11:
		l.copies[machine].isDown = w.random.IntN(4) == 0
		if w.random.IntN(6) == 0 {
			w.restart()
		}
	}
	w.confirmed = max(w.confirmed, w.before[l.confirmed()])
}

func (w *ledgerWorld) propose() {
	l := &w.ledger
	q, isChange := l.wanted(w.now)
	switch {
	case w.prepared == nil && isChange:
		w.prepared = &proposal{quorum: q, version: l.version}
		w.readyAt = l.prepare(q)
		w.before[w.readyAt] = w.writes
	case w.prepared != nil && l.isCoveredByAll(w.prepared.machines, w.readyAt):
		w.inFlight = append(w.inFlight, *w.prepared)
		w.prepared = nil
	case w.prepared != nil && w.random.IntN(3) == 0:
		l.withdraw()
		w.prepared = nil
	}
}

// deliver lets any of the calls arrive, however old it is.
func (w *ledgerWorld) deliver() {
	if len(w.inFlight) == 0 {
		return
	}
	at := w.random.IntN(len(w.inFlight))
	if p := w.inFlight[at]; p.version == w.recorded.version {
		w.recorded = proposal{quorum: p.quorum, version: p.version + 1}
	}
	w.inFlight = slices.Delete(w.inFlight, at, at+1)
}

func TestTheRecordedConfirmersHaveEveryConfirmedWrite(t *testing.T) {
	var confirmed, changes int
	for seed := range uint64(500) {
		w := &ledgerWorld{random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1, 0), has: map[string]int{}}
		w.wantedAcks = int(seed % 3)
		w.restart()
		for step := range 600 {
			w.step()
			lacksSome := func(machine string) bool { return w.has[machine] < w.confirmed }
			if len(slices.DeleteFunc(slices.Clone(w.recorded.machines), lacksSome)) < w.recorded.acks {
				t.Fatalf("seed %d, step %d: write %d is confirmed, but the confirmers %v have %v",
					seed, step, w.confirmed, w.recorded.quorum, w.has)
			}
		}
		confirmed += w.confirmed
		changes += int(w.recorded.version)
	}
	if confirmed < 10000 || changes < 2000 {
		t.Errorf("the runs have confirmed only %d writes, and changed the confirmers %d times", confirmed, changes)
	}
}

func TestWhichCopiesShouldConfirm(t *testing.T) {
	now := time.Unix(1000, 0)
	prompt := copyState{isPrompt: true}
	late := func(by time.Duration) copyState { return copyState{isPrompt: true, owesSince: now.Add(-by)} }
	for name, c := range map[string]struct {
		confirmers []string
		b, c       copyState
		stalled    time.Duration
		want       []string
	}{
		"prompt copies join":               {nil, prompt, prompt, 0, []string{"b", "c"}},
		"a slow copy does not join":        {[]string{"b"}, prompt, late(3 * time.Second), 0, []string{"b"}},
		"a slow confirmer stays":           {[]string{"b", "c"}, prompt, late(3 * time.Second), 0, []string{"b", "c"}},
		"a late confirmer is dropped":      {[]string{"b", "c"}, prompt, late(lateLimit), 0, []string{"b"}},
		"one that is down is dropped":      {[]string{"b", "c"}, copyState{isDown: true}, prompt, 0, []string{"c"}},
		"the last stays if nobody waits":   {[]string{"b"}, late(20 * time.Second), late(time.Hour), 0, []string{"b"}},
		"the last goes when writes stall":  {[]string{"b"}, late(lateLimit), late(time.Hour), lateLimit, nil},
		"the last goes when it is too old": {[]string{"b"}, late(hopelessLimit), late(time.Hour), 0, nil},
	} {
		l := newLedger(quorum{}, 0)
		l.learn(newQuorum(c.confirmers, 1), 1, now)
		l.copies = map[string]*copyState{"b": &c.b, "c": &c.c}
		if c.stalled > 0 {
			l.demand(now.Add(-c.stalled))
		}
		got, isChange := l.wanted(now)
		if !slices.Equal(got.machines, c.want) || isChange == slices.Equal(c.want, c.confirmers) {
			t.Errorf("%s: got %v (a change: %t), want %v", name, got, isChange, c.want)
		}
	}
}

func TestAWriteWaitsForTwoCopiesOrElseForTheServers(t *testing.T) {
	now := time.Unix(1000, 0)
	l := twoConfirmers(now)
	l.wantedAcks = 2
	wantConfirmed := func(when string, write ticket, want bool) {
		t.Helper()
		if got := l.confirmed() >= write; got != want {
			t.Errorf("%s, the write is confirmed: %t, want %t", when, got, want)
		}
	}

	l.learn(newQuorum([]string{"b", "c"}, 2), 2, now)
	first := l.demand(now)
	if !l.isDue("b") || !l.isDue("c") || isSpare(l, "c", now) {
		t.Error("a copy may skip the round, want both to get it at once")
	}
	l.cover("b", first, now)
	wantConfirmed("with one of two copies", first, false)
	if survivesOn(l, []string{"b"}) {
		t.Error("a read may show what one of two copies has, want it to wait for both")
	}
	l.cover("c", first, now)
	wantConfirmed("with both copies", first, true)

	l.learn(newQuorum([]string{"b"}, 2), 3, now)
	second := l.demand(now)
	l.cover("b", second, now)
	wantConfirmed("with the only confirmer", second, false)
	l.approve(second, now)
	wantConfirmed("with the only confirmer and the servers", second, true)
}

func TestALagHasTheProgressOfAFirstCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(quorum{}, 0)
		l.setCopies([]string{"b"}, func(string) bool { return false }, time.Now())
		l.ask("b", time.Now())
		want := func(attempt uint32, bytes uint64) {
			t.Helper()
			if got := l.lags(time.Now())[0].GetFirstCopy(); got.GetAttempt() != attempt || got.GetBytes() != bytes {
				t.Errorf("the first copy is at %v, want %d bytes in attempt %d", got, bytes, attempt)
			}
		}
		first := &l.copies["b"].firstCopy
		first.note(10, true)
		<-time.After(lagLimit)
		first.note(500, false)
		first.note(600, false) // That is too soon for another report.
		want(1, 500)
		first.note(10, true)
		want(2, 10)
	})
}
