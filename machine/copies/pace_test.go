package copies

import (
	"testing"
	"time"
)

// twoConfirmers returns a ledger with the confirmers b and c, of which b is preferred.
func twoConfirmers(now time.Time) *ledger {
	l := newLedger(quorum{}, 0)
	l.setCopies([]string{"b", "c"}, func(string) bool { return false }, now)
	l.learn(newQuorum([]string{"b", "c"}, 1), 1, now)
	l.cover("b", 0, now)
	l.cover("c", 0, now)
	return &l
}

func TestWhenACopyIsNoLongerSpare(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, change := range map[string]func(*ledger){
		"a write has waited too long":   func(l *ledger) { l.urgent = l.issued },
		"it is preferred":               func(l *ledger) { l.cover("c", l.issued, now) },
		"it is no confirmer":            func(l *ledger) { l.learn(newQuorum([]string{"b"}, 1), 2, now) },
		"it lacks a snapshot":           func(l *ledger) { l.copies["c"].lacksSnapshots = true },
		"it lacks many bytes":           func(l *ledger) { noteTransfer(l, "b", maxBacklog/2, 0) },
		"the preferred copy is down":    func(l *ledger) { l.copies["b"].isDown = true },
		"the preferred copy is gone":    func(l *ledger) { delete(l.copies, "b") },
		"the preferred copy has failed": func(l *ledger) { l.copies["b"].problem = "no room" },
		"the preferred copy is late":    func(l *ledger) { l.ask("b", now.Add(-quickLimit)) },
		"the preferred copy was slow":   func(l *ledger) { noteTransfer(l, "b", 1, quickLimit) },
	} {
		l := twoConfirmers(now)
		l.demand(now)
		noteTransfer(l, "b", maxBacklog/2, quickLimit/2)
		if !isSpare(l, "c", now) || len(l.lags(now.Add(spareInterval))) > 0 {
			t.Fatal("the second copy is not spare, or counts as behind")
		}
		change(l)
		if isSpare(l, "c", now) {
			t.Errorf("the copy is spare although %s", name)
		}
	}
}
