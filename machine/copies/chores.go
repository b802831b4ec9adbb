package copies

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/internal/task"
)

// This file has what a writer does beside rounds: it shows the volume, serves the requests of jobs, and reports.

const (
	// lagLimit is how long a copy may be behind before the cluster hears of it.
	lagLimit = 10 * time.Second
	// The size is measured at most every measureInterval, and in at most one part in measureShare of the time.
	measureInterval = time.Minute
	measureShare    = 200
)

// publish keeps the paths of snapshots, and the writer's report, up to date.
func (w *writer) publish(ctx context.Context) error {
	var shown *copiespb.Volume
	for ctx.Err() == nil {
		began := momentOf(w)
		v := began.volume
		if v != shown && v.GetGeneration() == w.generation {
			if err := w.showSnapshots(v); err != nil {
				return err
			}
			shown = v
		}
		var lags []*copiespb.Lag
		w.ledger.read(func(l *ledger) { lags = l.lags(time.Now()) })
		isBroken, trouble := w.history.trouble()
		w.report(func(h *copiespb.Holding) {
			h.Writing = !isBroken
			h.Broken = isBroken
			h.Problem = describe(errors.Join(trouble, w.fillFailure.get()))
			h.Lags = lags
			h.LostSnapshots = lostSnapshots(shown, w.history.all())
		})
		w.awaitNews(ctx, v, pollInterval)
		if trouble == nil && len(lags) == 0 {
			w.rest(ctx, began, (*ledger).isWaiting)
		}
	}
	return ctx.Err()
}

// show makes the path at which containers mount the volume.
func (w *writer) show() error { return w.service.paths.add(w.id, "", w.files.LivePath(w.generation)) }

// showSnapshots makes the paths at which containers mount the volume's snapshots, and removes the others.
func (w *writer) showSnapshots(v *copiespb.Volume) (err error) {
	paths := w.service.paths
	listed := []string{""}
	for _, s := range v.GetSnapshots() {
		listed = append(listed, s.GetId())
		if r := roundOf(s.GetRound()); w.history.all().has(r) {
			err = errors.Join(err, paths.add(w.id, s.GetId(), w.files.SnapshotPath(r.name())))
		}
	}
	return errors.Join(err, paths.removeExcept(w.id, listed...))
}

func (l *ledger) lags(now time.Time) []*copiespb.Lag {
	var lags []*copiespb.Lag
	for _, machine := range slices.Sorted(maps.Keys(l.copies)) {
		if c := l.copies[machine]; c.lateBy(now) >= lagLimit {
			lags = append(lags, &copiespb.Lag{Machine: machine, Since: timestamppb.New(c.owesSince), Problem: c.problem})
		}
	}
	return lags
}

func lostSnapshots(v *copiespb.Volume, stored rounds) (ids []string) {
	for _, s := range v.GetSnapshots() {
		if s.GetRound() != nil && !stored.has(roundOf(s.GetRound())) {
			ids = append(ids, s.GetId())
		}
	}
	return ids
}

// takeSnapshots takes the snapshots that jobs have asked for, one after the other.
func (w *writer) takeSnapshots(ctx context.Context) error {
	for ctx.Err() == nil {
		v := w.volume()
		at := slices.IndexFunc(v.GetSnapshots(), func(s *copiespb.Snapshot) bool { return s.GetRound() == nil })
		if at < 0 || v.GetGeneration() != w.generation {
			w.awaitNews(ctx, v, time.Hour)
			continue
		}
		if err := w.takeSnapshot(ctx, v.GetSnapshots()[at].GetId()); err != nil {
			w.warn(ctx, "failed to take a snapshot", err)
			_ = task.Sleep(ctx, pollInterval)
		}
	}
	return ctx.Err()
}

// takeSnapshot reports a confirmed round for a snapshot, and keeps the round until the cluster has recorded it.
func (w *writer) takeSnapshot(ctx context.Context, id string) error {
	if err := w.confirm(ctx); err != nil {
		return err
	}
	_, r, release, err := w.look()
	if err != nil {
		return err
	}
	defer release()
	w.subpaths.show() // A restore replaces all directories, takes a snapshot, and then starts the apps.
	// The job can hear of its snapshot before this machine does.
	if err := w.service.paths.add(w.id, id, w.files.SnapshotPath(r.name())); err != nil {
		return err
	}
	w.report(func(h *copiespb.Holding) { h.Taken = []*copiespb.Snapshot{{Id: id, Round: r.proto()}} })
	defer w.report(func(h *copiespb.Holding) { h.Taken = nil })
	isWanted := func(s *copiespb.Snapshot) bool { return s.GetId() == id && s.GetRound() == nil }
	for ctx.Err() == nil {
		v := w.volume()
		if !slices.ContainsFunc(v.GetSnapshots(), isWanted) {
			break
		}
		w.awaitNews(ctx, v, time.Hour)
	}
	return nil
}

// fill copies the files of a plain volume whenever a job asks for another pass. A pass would undo what an app writes,
// so a volume that was being filled is shown here, between two passes, and nowhere else.
func (w *writer) fill(ctx context.Context) error {
	for ctx.Err() == nil {
		v := w.volume()
		if v.GetFill() == nil && v.GetGeneration() == w.generation {
			return w.show()
		}
		pass := v.GetFill().GetPass()
		if pass <= w.holding.get().GetFilledPass() || v.GetGeneration() != w.generation {
			w.awaitNews(ctx, v, time.Hour)
			continue
		}
		var err error
		if v.GetFill().GetOrigin() == nil { // A fork has had its files since it was opened.
			err = w.service.cfg.Engine.Fill(ctx, v, w.files.LivePath(w.generation))
		}
		if err == nil {
			err = w.confirm(ctx)
		}
		w.fillFailure.set(err)
		w.stir()
		if err != nil {
			w.warn(ctx, "failed to copy the files of the plain volume", err)
			w.awaitNews(ctx, v, lateLimit)
			continue
		}
		w.report(func(h *copiespb.Holding) { h.FilledPass = pass })
	}
	return ctx.Err()
}

// measure reports the size of the volume's files when they have changed.
func (w *writer) measure(ctx context.Context) error {
	var measured round
	pause := lateLimit // The apps start first.
	for task.Sleep(ctx, pause) == nil {
		began := time.Now()
		_, r, release, err := w.look()
		if err != nil {
			continue
		}
		if r != measured {
			size, err := w.files.Size(ctx, r.name())
			w.warn(ctx, "failed to measure the volume", err)
			if err == nil {
				measured = r
				w.report(func(h *copiespb.Holding) { h.Bytes = size })
			}
		}
		release()
		w.warn(ctx, "failed to delete old rounds", w.history.prune())
		pause = max(measureInterval, measureShare*time.Since(began))
	}
	return ctx.Err()
}
