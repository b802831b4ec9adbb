package copies

import (
	"slices"
	"time"
)

// This file tells a confirmer that is busy with a large round from one that does not answer. Writes wait for a busy
// confirmer, up to hopelessLimit, because to go on alone would end automatic takeovers.

const (
	// largeRound is the number of bytes from which a round keeps a machine busy. It delays the rounds of the other
	// volumes too, which share the connection and the store. The link's pings end a transfer to a dead machine.
	largeRound = 1 << 20
	// suspicionLimit is how long writes wait if several copies fall silent at once. The fault is then likely the writer's
	// own, and the cluster needs this long to find that out, and to begin a takeover.
	suspicionLimit = 15 * time.Second
	// pendingInterval is how often a patient caller hears that its write is still being copied.
	pendingInterval = 2 * time.Second
)

// traffic counts the large rounds that are on their way, by machine.
type traffic struct{ large shared[map[string]int] }

func (t *traffic) add(machine string, rounds int) {
	t.large.update(func(large *map[string]int) {
		if *large == nil {
			*large = map[string]int{}
		}
		(*large)[machine] += rounds
	})
}

func (t *traffic) isBusy(machine string) (isBusy bool) {
	t.large.read(func(large *map[string]int) { isBusy = (*large)[machine] > 0 })
	return isBusy
}

// meter counts the bytes of one transfer.
type meter struct {
	traffic *traffic
	machine string
	bytes   int64
}

func (m *meter) count(bytes int) {
	wasSmall := m.bytes < largeRound
	m.bytes += int64(bytes)
	if wasSmall && m.bytes >= largeRound {
		m.traffic.add(m.machine, 1)
	}
}

func (m *meter) close() {
	if m.bytes >= largeRound {
		m.traffic.add(m.machine, -1)
	}
}

// noteBusy notes which copies are getting a large round, or wait for the writer's own snapshot.
func noteBusy(l *ledger, getsLargeRound func(machine string) bool, now time.Time) {
	for machine, c := range l.copies {
		if c.awaitsRound || getsLargeRound(machine) {
			c.busyAt = now
		}
	}
}

// hasBusyConfirmer reports whether a sound confirmer has had a reason to be late within the last lateLimit.
func hasBusyConfirmer(l *ledger, now time.Time) bool {
	return l.isCertain && slices.ContainsFunc(l.confirmers, func(machine string) bool {
		c := l.copies[machine]
		return c != nil && !c.isDown && c.problem == "" && now.Sub(c.busyAt) < lateLimit
	})
}

// hasSilentConfirmers reports whether there are several confirmers that are up, and that have no fault of their own.
func hasSilentConfirmers(l *ledger) bool {
	silent := 0
	for _, machine := range l.confirmers {
		if c := l.copies[machine]; c != nil && !c.isDown && !c.hasOwnFault {
			silent++
		}
	}
	return l.isCertain && silent > 1
}

// isStalled reports whether writes have waited as long as they can.
func isStalled(l *ledger, now time.Time) bool {
	limit := lateLimit
	if hasSilentConfirmers(l) {
		limit = suspicionLimit
	}
	if l.confirmed() >= l.impatient && hasBusyConfirmer(l, now) {
		limit = hopelessLimit
	}
	return !l.stalledSince.IsZero() && now.Sub(l.stalledSince) >= limit
}
