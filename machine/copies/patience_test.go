package copies

import (
	"testing"
	"time"
)

func TestWhenAWriterStopsWaitingForABusyConfirmer(t *testing.T) {
	began := time.Unix(1000, 0)
	now := began.Add(hopelessLimit / 2)
	for name, change := range map[string]func(*ledger){
		"an edge of 0.3 waits":    func(l *ledger) { l.impatient = l.demand(now) },
		"the copy is down":        func(l *ledger) { l.copies["b"].isDown = true },
		"the transfer has failed": func(l *ledger) { l.copies["b"].problem = "no room" },
		"the large round is over": func(l *ledger) { l.copies["b"].busyAt = now.Add(-lateLimit) },
		"the wait is too long":    func(l *ledger) { l.stalledSince = now.Add(-hopelessLimit) },
	} {
		l := twoConfirmers(began)
		l.demand(began)
		l.ask("b", began)
		l.ask("c", began)
		noteBusy(l, func(machine string) bool { return machine == "b" }, now)
		if set, isChange := l.wanted(now); isChange {
			t.Fatalf("the writer wants the confirmers %v during a large round", set)
		}
		change(l)
		if set, _ := l.wanted(now); len(set.machines) > 0 {
			t.Errorf("the writer waits for %v although %s", set, name)
		}
	}
}
