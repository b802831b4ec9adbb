package copies

import (
	"context"
	"slices"
	"time"

	"waypoint/api/copiespb"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

// snapshotShare is the part of the time in which snapshots are measured at most: one in so many.
const snapshotShare = 20

// snapshotKeeper frees the rounds of deleted snapshots on a writer, and reports what the other snapshots hold.
type snapshotKeeper struct{ writer *writer }

func (k snapshotKeeper) run(ctx context.Context) error {
	return task.Run(ctx, k.prune, k.keepMeasuring)
}

// prune needs neither a copy nor a new round, which a full store may be unable to take.
func (k snapshotKeeper) prune(ctx context.Context) error {
	w := k.writer
	for {
		before := namedRounds(w.volume())
		if !w.last.await(ctx, func(v **copiespb.Volume) bool { return !slices.Equal(namedRounds(*v), before) }) {
			return ctx.Err()
		}
		w.warn(ctx, "failed to delete old rounds", w.history.prune())
	}
}

// keepMeasuring measures soon after the list of snapshots has changed, and seldom while only the files change.
func (k snapshotKeeper) keepMeasuring(ctx context.Context) error {
	w := k.writer
	var measured []*copiespb.Snapshot
	var measuredAt round
	for ctx.Err() == nil {
		began := time.Now()
		snapshots := listedSnapshots(w.volume())
		newest := w.history.all().newest()
		if newest != measuredAt || !sameSnapshots(snapshots, measured) {
			sizes, err := k.measure(ctx, snapshots)
			w.warn(ctx, "failed to measure the snapshots", err)
			if err == nil {
				measured = snapshots
				measuredAt = newest
				w.report(func(h *copiespb.Holding) { h.SnapshotSizes = sizes })
			}
		}
		took := time.Since(began)
		if err := task.Sleep(ctx, snapshotShare*took); err != nil {
			return err
		}
		w.last.awaitFor(ctx, max(time.Minute, 10*snapshotShare*took), func(v **copiespb.Volume) bool {
			return !sameSnapshots(listedSnapshots(*v), snapshots)
		})
	}
	return ctx.Err()
}

func (k snapshotKeeper) measure(ctx context.Context, all []*copiespb.Snapshot) ([]*copiespb.SnapshotSize, error) {
	if len(all) == 0 {
		return nil, nil
	}
	files := k.writer.files
	held, err := btrfs.MeasureSnapshots(ctx, snapshotPaths(files, all), files.LivePath(k.writer.generation))
	var sizes []*copiespb.SnapshotSize
	for i, h := range held {
		sizes = append(sizes, &copiespb.SnapshotSize{Id: all[i].GetId(), HeldBytes: h.Total, ExclusiveBytes: h.Exclusive})
	}
	return sizes, err
}

// keptSnapshots returns the snapshots of a volume that are taken, and that all holders keep.
func keptSnapshots(v *copiespb.Volume) []*copiespb.Snapshot {
	return slices.DeleteFunc(slices.Clone(v.GetSnapshots()), func(s *copiespb.Snapshot) bool {
		return s.GetRound() == nil || s.GetKind() == copiespb.Snapshot_KIND_BACKUP
	})
}

// listedSnapshots returns those whose sizes users see.
func listedSnapshots(v *copiespb.Volume) []*copiespb.Snapshot {
	return slices.DeleteFunc(slices.Clone(v.GetSnapshots()), func(s *copiespb.Snapshot) bool { return !s.IsListed() })
}

func sameSnapshots(a, b []*copiespb.Snapshot) bool {
	return slices.EqualFunc(a, b, func(x, y *copiespb.Snapshot) bool { return x.GetId() == y.GetId() })
}

func snapshotPaths(files *btrfs.Volume, snapshots []*copiespb.Snapshot) (paths []string) {
	for _, s := range snapshots {
		paths = append(paths, files.SnapshotPath(roundOf(s.GetRound()).name()))
	}
	return paths
}
