package copies

import (
	"context"

	"waypoint/api/copiespb"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

// This file lets an idle writer sleep. Only watch wakes by the clock, and the other goroutines wait for events.

// watch looks for changes that no answer waits for, as long as some copy could take them.
func (w *writer) watch(ctx context.Context) error {
	for w.ledger.await(ctx, (*ledger).hasIdleCopy) {
		_, _, release, err := w.look() // The senders hear of a new round, and of a failure.
		if err == nil {
			release()
		}
		pause := w.history.untilNextRound()
		if pause <= 0 {
			pause = btrfs.UntilNextLook()
		}
		if err := task.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// stir wakes the goroutines that rest.
func (w *writer) stir() { w.note(func(l *ledger) { l.stirs++ }) }

// moment is what a goroutine knew when it began its work.
type moment struct {
	volume *copiespb.Volume
	stirs  uint64
}

func momentOf(w *writer) moment { return moment{volume: w.volume(), stirs: w.ledger.get().stirs} }

// rest waits until the volume has changed or the writer was stirred after a moment, or the ledger has work.
func (w *writer) rest(ctx context.Context, since moment, hasWork func(*ledger) bool) {
	awaitNewsOr(ctx, w.holder, since.volume, &w.ledger, func(l *ledger) bool {
		return l.stirs != since.stirs || hasWork(l)
	})
}

// awaitNewsOr waits until the cluster has changed a holder's volume, or a condition holds for another value.
func awaitNewsOr[T any](ctx context.Context, h *holder, known *copiespb.Volume, other *shared[T], holds func(*T) bool) {
	for ctx.Err() == nil {
		var isNews, isHeld bool
		volumeChanged := h.last.read(func(v **copiespb.Volume) { isNews = *v != known })
		otherChanged := other.read(func(value *T) { isHeld = holds(value) })
		if isNews || isHeld {
			return
		}
		select {
		case <-volumeChanged:
		case <-otherChanged:
		case <-ctx.Done():
		}
	}
}

// hasIdleCopy reports whether some copy has answered all that it was asked.
func (l *ledger) hasIdleCopy() bool {
	for _, c := range l.copies {
		if c.owesSince.IsZero() {
			return true
		}
	}
	return false
}

// isWaiting reports whether a write or a copy is waited for. Only then do the ledger's answers change with time.
func (l *ledger) isWaiting() bool {
	for _, c := range l.copies {
		if !c.owesSince.IsZero() {
			return true
		}
	}
	return !l.stalledSince.IsZero()
}
