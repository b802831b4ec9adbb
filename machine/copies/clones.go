package copies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"waypoint/api/copiespb"
	"waypoint/machine/btrfs"
)

// This file has a writer's part in the clones in which jobs build earlier states of its volume.

// cloneGeneration is that of the round of a clone.
const cloneGeneration = 0

var errCloneIsTooLarge = errors.New("the volume storage has no room for the files that differ from the present ones")

// cloneKeeper makes, seals and removes the clones of a writer.
type cloneKeeper struct {
	writer *writer
	open   map[string]*openClone // by ID
}

// openClone is a clone for which the cluster has recorded no round.
type openClone struct {
	free    uint64 // the store's room when the clone was made
	failure error  // is final
	round   round
	release func() // of the round
}

func (k cloneKeeper) run(ctx context.Context) error {
	w := k.writer
	k.open = map[string]*openClone{}
	w.warn(ctx, "failed to delete old clones", removeClones(w.files, w.volume()))
	for ctx.Err() == nil {
		v := w.volume()
		var reports []*copiespb.CloneReport
		for _, s := range v.GetSnapshots() {
			if s.GetClone() != nil && v.GetGeneration() == w.generation {
				reports = append(reports, k.advance(v, s))
			}
		}
		w.report(func(h *copiespb.Holding) { h.Clones = reports })
		for id, c := range k.open {
			if !v.Snapshot(id).IsOpenClone() {
				c.release()
				delete(k.open, id)
				w.warn(ctx, "failed to delete old clones", removeClones(w.files, v))
			}
		}
		pause := time.Hour
		if len(reports) > 0 {
			pause = busyInterval
		}
		w.awaitNews(ctx, v, pause)
	}
	return ctx.Err()
}

// advance does what is due for a clone.
func (k cloneKeeper) advance(v *copiespb.Volume, s *copiespb.Snapshot) *copiespb.CloneReport {
	if s.GetRound() != nil {
		return &copiespb.CloneReport{Id: s.GetId(), Round: s.GetRound(), Lacking: k.lacking(v, roundOf(s.GetRound()))}
	}
	clone := btrfs.Clone{Volume: k.writer.files, ID: s.GetId()}
	room := k.writer.service.own.get().store.Room()
	c := k.open[s.GetId()]
	if c == nil {
		c = &openClone{free: room.Free, release: func() {}, failure: k.show(clone, s.GetClone())}
		k.open[s.GetId()] = c
	}
	// No limit of an app holds for a job, so a clone gets the share of the reserve that a volume would.
	reserveLeft := min(c.free, room.Reserve)
	switch {
	case c.failure != nil || !c.round.isZero():
	case exceedsShare(reserveLeft-min(reserveLeft, room.Free), room.Free):
		c.failure = errCloneIsTooLarge
	case s.GetClone().GetSealed():
		c.failure = k.seal(clone, c)
	}
	return &copiespb.CloneReport{Id: s.GetId(), Problem: describe(c.failure), Round: c.round.proto(), Lacking: k.lacking(v, c.round)}
}

func (k cloneKeeper) show(clone btrfs.Clone, wish *copiespb.Clone) error {
	if wish.GetSealed() { // A new clone would lack what the job has written.
		return nil
	}
	if err := clone.Make(roundOf(wish.GetOrigin()).name()); err != nil {
		return fmt.Errorf("make a clone: %w", err)
	}
	return k.writer.service.paths.add(k.writer.id, clone.ID, clone.Path())
}

// seal gives a clone its round, and keeps that.
func (k cloneKeeper) seal(clone btrfs.Clone, c *openClone) error {
	h := k.writer.history
	r := h.all().next(cloneGeneration, time.Now())
	if err := clone.Seal(r.name()); err != nil {
		return fmt.Errorf("take a snapshot of the clone: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stored = h.stored.with(r)
	c.round = r
	c.release = h.use(r)
	return nil
}

// lacking returns the machines that are up, and whose copies are not known to have a round.
func (k cloneKeeper) lacking(v *copiespb.Volume, r round) []string {
	wish := k.writer.service.cluster.get()
	return slices.DeleteFunc(otherHolders(v, wish.self), func(machine string) bool {
		return wish.isDown(machine) || v.Hangs(machine) || v.NeedsRebuild(machine) || k.writer.history.has(machine, r)
	})
}

// removeClones deletes the clones that a volume does not list as open. The volume may be nil.
func removeClones(files *btrfs.Volume, v *copiespb.Volume) error {
	clones, err := btrfs.Clones(files)
	for _, clone := range clones {
		if !v.Snapshot(clone.ID).IsOpenClone() {
			err = errors.Join(err, clone.Remove())
		}
	}
	return err
}

// parentOf returns the one of the shared rounds from which a round differs least. That is the newest, unless the round is
// a clone or follows a restore.
func parentOf(r round, shared rounds, v *copiespb.Volume) round {
	for _, s := range v.GetSnapshots() {
		origin := roundOf(s.GetClone().GetOrigin())
		if s.GetClone() != nil && roundOf(s.GetRound()) == r && (origin.isZero() || shared.has(origin)) {
			return origin
		}
	}
	base := roundOf(v.GetBase())
	if r.generation == v.GetGeneration() && shared.newest().generation < r.generation && shared.has(base) {
		return base
	}
	return shared.newest()
}
