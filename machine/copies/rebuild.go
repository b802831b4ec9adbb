package copies

import (
	"context"
	"fmt"
	"io"
	"time"

	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// This file rebuilds a damaged copy. Differences would leave the bad blocks in place, so the copy gets all files again.
// It keeps its old rounds until these have arrived, and takes differences between two attempts.

// rebuildPause is the shortest time between two attempts. It also lets the copy's new report reach the writer.
const rebuildPause = 10 * time.Second

// rebuildIfDue rebuilds the sender's copy if that is damaged.
func (s *sender) rebuildIfDue(ctx context.Context) {
	machine := s.copy.machine
	isDue := s.writer.volume().NeedsRebuild(machine) && time.Now().After(s.rebuildAt)
	if !isDue {
		return
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if s.ask(ctx) != nil { // The next update reports a copy that does not answer.
		return
	}
	began := time.Now()
	s.writer.warn(ctx, "failed to rebuild the copy on "+machine, s.rebuild(ctx))
	s.rebuildAt = time.Now().Add(max(rebuildPause, restFactor*time.Since(began)))
	s.answeredAt = time.Time{}
}

func (s *sender) rebuild(ctx context.Context) error {
	w := s.writer
	// The copy is about to delete its snapshots, which may have the last good bytes of what is damaged here.
	found, err := w.service.inspect(ctx, w.files, w.volume())
	if err != nil {
		return err
	}
	if found != nil {
		return fmt.Errorf("this machine %s", found.proto().Describe())
	}
	_, r, release, err := w.look()
	if err != nil {
		return err
	}
	defer release()
	to := w.remote(s.copy.machine, w.generation)
	to.ref.Rebuild = true
	w.note(func(l *ledger) { l.copies[to.machine].lacksSnapshots = true })
	has, err := to.send(ctx, w.files, s.rebuildRefusals.adapt(transfer{round: r}))
	s.rebuildRefusals.note(err)
	if err == nil {
		s.learn(has)
	}
	return err
}

// rebuild stores a round with all files in place of the rounds of a damaged copy.
func (r *receiver) rebuild(ctx context.Context, first *linkpb.Piece, stream linkpb.LinkService_ReceiveServer) error {
	arriving := roundOf(first.GetHeader().GetRound())
	stored, err := storedRounds(r.files)
	switch {
	case err != nil:
		return errs.New(errs.Unavailable, "%w", err)
	case r.service.health.get().of(r.id).Damage == nil:
		return errs.New(errs.Conflict, "the copy is not damaged")
	case r.role.isHandover || arriving.generation != r.role.generation || arriving.compare(stored.newest()) < 0:
		return errs.New(errs.Conflict, "the round may lack writes that the copy has confirmed")
	}
	return r.store(ctx, first, stream, func(in io.Reader) error {
		// Without this check, each attempt would take the room that the apps of this machine have left.
		usage := r.service.own.get().store.Usage()
		if size := r.volume().Bytes(); usage.Used+min(size, usage.Used) > usage.Limit {
			return errs.New(errs.Exhausted, "a rebuild needs room for %s more in the volume storage", amount.Bytes(size))
		}
		if err := r.files.Replace(ctx, arriving.name(), in); err != nil {
			return err
		}
		r.logger.Info("rebuilt this machine's damaged copy of the volume")
		r.service.health.changeVolume(r.id, func(h *volumeHealth) {
			h.Repaired = h.Damage
			h.RepairedAt = time.Now()
			h.Damage = nil
		})
		return nil
	})
}
