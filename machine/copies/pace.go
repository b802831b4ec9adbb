package copies

import (
	"context"
	"slices"
	"time"
)

// This file spaces the rounds that no answer waits for. However small a round is, its snapshot writes a hundred
// kilobytes of metadata or more.

const (
	// roundInterval is the time from a round to the next one that no answer waits for. It leaves time to send that
	// round within the 2 seconds that the manual states.
	roundInterval = 1800 * time.Millisecond
	// spareInterval is the time between two rounds for a spare copy.
	spareInterval = 15 * time.Second
	// No copy is spare while the rounds of the preferred one take quickLimit or longer.
	quickLimit = time.Second
	// maxBacklog is how many bytes a spare copy may lack, so that it can stand in for the preferred one at once.
	maxBacklog = 8 << 20
)

// isSpare reports whether a copy can skip rounds, because it is well and the preferred copy gets them in time.
func isSpare(l *ledger, machine string, now time.Time) bool {
	isWell := func(machine string) bool {
		c := l.copies[machine]
		return c != nil && slices.Contains(l.confirmers, machine) && !c.isDown && c.problem == "" && !c.lacksSnapshots
	}

	// Where any confirmer can take over without the others, each must also have the changes that no answer waits for.
	if l.acks > 1 {
		return false
	}
	if machine == l.preferred || l.isDue(machine) || !isWell(machine) || !isWell(l.preferred) {
		return false
	}
	c, preferred := l.copies[machine], l.copies[l.preferred]
	return max(preferred.lastTransfer, preferred.lateBy(now)) < quickLimit && c.backlog < maxBacklog && c.owesSince.IsZero()
}

// noteTransfer notes that a copy has got a round of some bytes.
func noteTransfer(l *ledger, machine string, bytes int64, took time.Duration) {
	if machine == l.preferred {
		for _, c := range l.copies {
			c.backlog += bytes
		}
	}
	l.copies[machine].backlog = 0
	l.copies[machine].lastTransfer = took
}

// skipRounds waits while the copy is spare, until its next round is due. The copy owes no answer meanwhile, so it does
// not count as behind.
func (s *sender) skipRounds(ctx context.Context) {
	w := s.writer
	machine := s.copy.machine
	if w.history.has(machine, w.history.all().newest()) {
		return
	}
	s.turn <- struct{}{}
	ctx, cancel := context.WithDeadline(ctx, s.sentAt.Add(spareInterval))
	<-s.turn
	defer cancel()
	isNeeded := false
	for !isNeeded && ctx.Err() == nil {
		v := w.volume()
		if !w.history.missing(machine).isZero() {
			return
		}
		look, cancel := context.WithTimeout(ctx, quickLimit/2) // No event says that the preferred copy has become late.
		awaitNewsOr(look, w.holder, v, &w.ledger, func(l *ledger) bool {
			isNeeded = !isSpare(l, machine, time.Now())
			return isNeeded
		})
		cancel()
	}
}
