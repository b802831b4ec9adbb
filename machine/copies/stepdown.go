package copies

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

const (
	// settleTime lets the requests end that edges have sent just before a planned handover.
	settleTime = time.Second
	// The apps of a former writer get at most this much time to stop. Only a planned move is in no hurry, and leaves
	// each app its own stop timeout. After a takeover their files no longer count.
	plannedGrace = math.MaxInt64
	urgentGrace  = 20 * time.Second
	deposedGrace = 2 * time.Second
	// asideTime is how long the files of a deposed writer are kept.
	asideTime = 7 * 24 * time.Hour
	// asideInterval is the time between two looks for asides that are due.
	asideInterval = time.Hour
)

// stepDownWithoutStore lets a handover go on although this machine cannot open its store.
func (h *holder) stepDownWithoutStore(ctx context.Context, v *copiespb.Volume, r role) error {
	if r.writes {
		return nil
	}
	err := h.stopApps(ctx, v)
	if err == nil {
		h.report(func(holding *copiespb.Holding) { markBroken(holding, v) })
	}
	return err
}

// markBroken says that a machine obeys the volume's generation, but has no round to offer.
func markBroken(holding *copiespb.Holding, v *copiespb.Volume) {
	holding.Generation = v.GetGeneration()
	holding.Round = nil
	holding.Writing = false
	holding.Broken = true
}

// stopWriting ends an earlier generation on this machine, if it has written in one. Afterward the newest round of that
// generation has all of its files.
func (h *holder) stopWriting(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume) error {
	live, err := files.Live()
	if err == nil && live == 0 {
		return h.service.paths.removeExcept(h.id)
	}
	if err := h.stopApps(ctx, v); err != nil {
		return err
	}
	if err == nil {
		h.warn(ctx, "failed to delete old clones", removeClones(files, nil))
		err = h.setAside(files, v, live)
	}
	if err != nil {
		h.report(func(holding *copiespb.Holding) { markBroken(holding, v) })
	}
	return err
}

// stopApps returns when no container of this machine uses the volume, and none can start with it.
func (h *holder) stopApps(ctx context.Context, v *copiespb.Volume) error {
	if err := h.service.paths.removeExcept(h.id); err != nil {
		return err
	}
	grace := deposedGrace
	if v.GetPhase() == copiespb.Volume_PHASE_HANDOVER && v.GetHandover().GetRound() == nil {
		grace = urgentGrace
		if v.GetHandover().GetReason() == copiespb.Handover_REASON_MOVE {
			grace = plannedGrace
		}
		if err := task.Sleep(ctx, settleTime); err != nil {
			return err
		}
	}
	if err := h.service.cfg.Engine.StopUsers(ctx, v, grace); err != nil {
		return fmt.Errorf("stop the volume's apps: %w", err)
	}
	return nil
}

// setAside takes the last round of a generation, and puts that generation's writable files aside.
func (h *holder) setAside(files *btrfs.Volume, v *copiespb.Volume, generation uint64) error {
	stored, err := storedRounds(files)
	if err != nil {
		return err
	}
	last, err := takeRound(files, generation, stored)
	// After the handover, nobody needs the last round.
	if err != nil && v.GetPhase() == copiespb.Volume_PHASE_HANDOVER {
		return err
	}
	if err := files.SetAside(generation); err != nil {
		return fmt.Errorf("put the volume's files aside: %w", err)
	}
	h.logger.Info("this machine no longer writes to the volume", "generation", generation)
	if v.GetGeneration() > generation && !last.isZero() && last == roundOf(v.GetBase()) {
		return files.DeleteAside(generation) // The next writer has all of it.
	}
	return nil
}

// asideKeeper deletes the asides of a volume when they are due, and reports the others.
type asideKeeper struct {
	holder *holder
	files  *btrfs.Volume
}

// run looks at the asides regularly, until its context ends.
func (k asideKeeper) run(ctx context.Context) error {
	for {
		_, err := k.prune()
		k.holder.warn(ctx, "failed to delete old files", err)
		if err := task.Sleep(ctx, asideInterval); err != nil {
			return err
		}
	}
}

// outlast returns when a machine that is to delete its copy has no aside left. A former writer is replaced while it is
// away, and what only it has must be kept for the user all the same.
func (k asideKeeper) outlast(ctx context.Context, r role) error {
	k.holder.resetReport(&copiespb.Holding{Generation: r.generation})
	for {
		kept, err := k.prune()
		if err != nil || kept == 0 {
			return err
		}
		if err := task.Sleep(ctx, asideInterval); err != nil {
			return err
		}
	}
}

// prune is one look at the asides. It returns how many are left.
func (k asideKeeper) prune() (int, error) {
	v := k.holder.volume()
	asides, err := k.files.Asides()
	var kept []*copiespb.Aside
	for _, aside := range asides {
		until := aside.Since.Add(asideTime)
		if isCarriedOn(v, aside.Generation) || time.Now().After(until) {
			err = errors.Join(err, k.files.DeleteAside(aside.Generation))
		} else {
			kept = append(kept, &copiespb.Aside{Path: aside.Path, KeptUntil: timestamppb.New(until)})
		}
	}

	k.holder.report(func(holding *copiespb.Holding) { holding.Asides = kept[max(0, len(kept)-maxListed):] })
	return len(kept), err
}

// isCarriedOn reports whether the volume's writer has begun with all files of an earlier generation, or a restore has
// made them a snapshot.
func isCarriedOn(v *copiespb.Volume, generation uint64) bool {
	if v.GetPhase() == copiespb.Volume_PHASE_HANDOVER {
		return false
	}
	isFromRestore := func(s *copiespb.Snapshot) bool {
		return s.GetKind() == copiespb.Snapshot_KIND_RESTORE && s.GetRound().GetGeneration() == generation
	}
	if v.GetHandover().GetReason() == copiespb.Handover_REASON_RESTORE && v.GetGeneration() == generation+1 {
		return slices.ContainsFunc(v.GetSnapshots(), isFromRestore)
	}
	return v.GetBase().GetGeneration() >= generation && v.GetWholeSince() <= generation
}
