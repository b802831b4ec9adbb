package copies

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"waypoint/machine/btrfs"
)

// This file takes the rounds of a workspace's synchronous volumes at one instant. They reach a copy in one batch, so the
// newest rounds that a takeover finds are of one instant too. No confirmation depends on either.

// siblings returns the writers whose rounds are taken together with those of w, including w, sorted by ID.
func siblings(w *writer) []*writer {
	own := w.volume()
	var all []*writer
	for _, other := range w.service.cluster.get().writers {
		v := other.volume()
		isSynchronous := !v.GetOptions().GetAsynchronous() && v.GetOptions().GetCopies() != 1 && v.GetFill() == nil
		isOfProject := v.GetProject() == own.GetProject() && v.GetProjectGeneration() == own.GetProjectGeneration()
		if isSynchronous && isOfProject && v.GetWorkspace() == own.GetWorkspace() {
			all = append(all, other)
		}
	}
	if !slices.Contains(all, w) {
		return []*writer{w}
	}
	slices.SortFunc(all, func(a, b *writer) int { return cmp.Compare(a.id, b.id) })
	return all
}

// takenRound is a round with all that was written before a ticket, or the reason why there is none.
type takenRound struct {
	ticket  ticket
	round   round
	release func() // The round is kept until this is called.
	err     error
	isTorn  bool // the rounds of its siblings may be of other instants
}

// instant has a round for each of some siblings.
type instant map[*writer]takenRound

func (i instant) release() {
	for _, taken := range i {
		taken.release()
	}
}

// takeInstant returns the rounds of a writer's siblings. They have all that was written before the writer's newest
// ticket, or more than roundInterval ago. Callers that come at about the same time share them.
func takeInstant(w *writer, all []*writer) instant {
	t := w.ledger.get().issued
	for _, sibling := range all {
		sibling.history.taking.Lock()
		defer sibling.history.taking.Unlock()
	}
	h := w.history
	isOld := h.untilNextRound() <= 0 && time.Since(h.lookedAt) > pollInterval/2
	if _, failure := h.trouble(); !h.isClosed && (h.looked < t || isOld || failure != nil) {
		isClosed := func(sibling *writer) bool { return sibling.history.isClosed }
		takeRounds(slices.DeleteFunc(slices.Clone(all), isClosed))
	}
	taken := instant{}
	for _, sibling := range all {
		taken[sibling] = sibling.history.newest()
	}
	return taken
}

// takeRounds takes a round of each volume that has changed. The caller holds the lock taking of each history.
func takeRounds(writers []*writer) {
	now := time.Now()
	var tickets []ticket
	var next []round
	var parts []*btrfs.Part
	for i, w := range writers {
		stored := w.history.all()
		tickets = append(tickets, w.ledger.get().issued)
		next = append(next, stored.next(w.generation, now))
		parts = append(parts, &btrfs.Part{
			Volume: w.files, Generation: w.generation, Since: stored.newestIn(w.generation).name(), Name: next[i].name(),
		})
	}
	isTorn := !btrfs.SnapshotTogether(parts)
	if isTorn {
		writers[0].history.tornWarning.Do(func() {
			writers[0].logger.Warn("the rounds of the workspace's volumes are not of one instant")
		})
	}
	isAnyTaken := slices.ContainsFunc(parts, func(p *btrfs.Part) bool { return p.IsTaken })
	hasFailed := func(p *btrfs.Part) bool { return p.Err != nil }
	for i, w := range writers {
		h, part := w.history, parts[i]
		h.mu.Lock()
		if isAnyTaken {
			h.takenAt = now
		}
		if part.IsTaken {
			h.stored = h.stored.with(next[i])
		}
		if h.failure == nil {
			h.failingAt = time.Now()
		}
		if part.Err != nil {
			h.failure = fmt.Errorf("take a snapshot: %w", part.Err)
		} else {
			h.failure = nil
			h.looked = tickets[i]
			h.lookedAt = now
			h.isTorn = isTorn || slices.ContainsFunc(parts, hasFailed)
		}
		h.mu.Unlock()
		if part.IsTaken || part.Err != nil {
			w.stir()
		}
	}
}
