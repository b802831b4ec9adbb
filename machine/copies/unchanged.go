package copies

import (
	"slices"
	"sync"
	"time"
)

// This file confirms reads. Most of them have written nothing, and then need neither a round nor a call to a copy.

// comparison is the result of the last comparison of a writer's files with their newest round.
type comparison struct {
	mu      sync.Mutex // held while the files are compared
	beganAt time.Time
	equal   round // the round that had the files then; zero if they had changed
}

// isAllConfirmed reports whether no takeover can lose what was written before the call. It asks no other machine, so it
// also works while the copies or the servers are down. In doubt, it returns false.
func isAllConfirmed(w *writer) bool {
	r := equalRound(w)
	if r.isZero() {
		return false
	}

	var holders []string
	for _, machine := range otherHolders(w.volume(), w.volume().GetWriter()) {
		if w.history.has(machine, r) {
			holders = append(holders, machine)
		}
	}

	var isKept bool
	w.ledger.read(func(l *ledger) { isKept = survivesOn(l, holders) })
	return isKept
}

// survivesOn reports whether any takeover finds a round that some copies have. Without confirmers, the round on the
// writer's own disk is all that a write gets.
func survivesOn(l *ledger, holders []string) bool {
	lacksRound := func(machine string) bool { return !slices.Contains(holders, machine) }
	hasTooFew := func(q quorum) bool { return len(slices.DeleteFunc(slices.Clone(q.machines), lacksRound)) < q.acks }
	return l.isCertain && !slices.ContainsFunc(l.possibleQuorums(), hasTooFew)
}

// equalRound returns the writer's newest round if that has all that was written before the call, or else no round.
func equalRound(w *writer) round {
	arrived := time.Now()
	c := &w.history.compared
	c.mu.Lock()
	defer c.mu.Unlock()

	// Callers share a comparison, but only one that has begun after their writes.
	if c.beganAt.After(arrived) {
		return c.equal
	}
	c.beganAt = time.Now()
	c.equal = round{}

	h := w.history
	h.mu.Lock()
	newest := h.stored.newestIn(h.generation)
	release := h.use(newest)
	h.mu.Unlock()
	defer release()
	if newest.isZero() {
		return c.equal
	}

	// After an error, the caller goes on to take a round, which reports it.
	hasChanged, err := w.files.Changed(w.generation, newest.name())
	if err == nil && !hasChanged {
		c.equal = newest
	}
	return c.equal
}
