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
	"waypoint/machine/btrfs"
)

// This file has what a writer does beside rounds: it shows the volume, serves the requests of jobs, and reports.

const (
	// lagLimit is how long a copy may be behind before the cluster hears of it.
	lagLimit = 10 * time.Second
	// refreshInterval is the longest time between two looks for changes.
	refreshInterval = time.Minute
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
		copied, isCopying := copiedCheckpoint(v, w.history)
		w.report(func(h *copiespb.Holding) {
			h.Writing = !isBroken
			h.Broken = isBroken
			h.Problem = describe(errors.Join(trouble, w.fillFailure.get()))
			h.Lags = lags
			h.LostSnapshots = lostSnapshots(shown, w.history.all())
			h.CopiedCheckpoint = copied
		})
		if isCopying {
			w.awaitNews(ctx, v, retryPause) // An update holds its visitors meanwhile.
			continue
		}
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
		} else if s.IsOpenClone() {
			err = errors.Join(err, paths.add(w.id, s.GetId(), btrfs.Clone{Volume: w.files, ID: s.GetId()}.Path()))
		}
	}
	if v.GetFill().GetJobId() != "" {
		listed = append(listed, copiespb.FillID)
		err = errors.Join(err, paths.add(w.id, copiespb.FillID, w.files.LivePath(w.generation)))
	}
	return errors.Join(err, paths.removeExcept(w.id, listed...))
}

func (l *ledger) lags(now time.Time) []*copiespb.Lag {
	var lags []*copiespb.Lag
	for _, machine := range slices.Sorted(maps.Keys(l.copies)) {
		if c := l.copies[machine]; c.lateBy(now) >= lagLimit {
			lags = append(lags, &copiespb.Lag{
				Machine: machine, Since: timestamppb.New(c.owesSince), Problem: c.problem, FirstCopy: c.firstCopy.proto(),
			})
		}
	}
	return lags
}

// copiedCheckpoint returns the ID of the newest snapshot of a checkpoint, unless a confirmer still lacks its round.
func copiedCheckpoint(v *copiespb.Volume, h *history) (id string, isCopying bool) {
	for _, s := range slices.Backward(keptSnapshots(v)) {
		if !s.GetOfCheckpoint() {
			continue
		}
		lacksIt := func(machine string) bool { return !h.has(machine, roundOf(s.GetRound())) }
		if slices.ContainsFunc(v.GetConfirmers(), lacksIt) {
			return "", true
		}
		return s.GetId(), false
	}
	return "", false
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
		at := slices.IndexFunc(v.GetSnapshots(), func(s *copiespb.Snapshot) bool { return s.GetRound() == nil && s.GetClone() == nil })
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
		if v.GetFill().GetSource() != "" { // A fork has had its files since it was opened, and a job writes its own.
			err = fillUntilFull(ctx, w, v)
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

// fillUntilFull makes one pass of a fill. It gives up when the volume is full, since no limit of an app holds for it.
func fillUntilFull(ctx context.Context, w *writer, v *copiespb.Volume) error {
	isFull := func(h **copiespb.Holding) bool { return (*h).GetShortage().IsFull() }
	if w.holding.get().GetShortage().IsFull() {
		return errFillIsTooLarge
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var isTooLarge bool
	var watcher task.WaitGroup
	watcher.Go(func() {
		isTooLarge = w.holding.await(ctx, isFull)
		cancel()
	})
	err := w.service.cfg.Engine.Fill(ctx, v, w.files.LivePath(w.generation))
	cancel()
	watcher.Wait()
	if isTooLarge {
		return errFillIsTooLarge
	}
	return err
}

var errFillIsTooLarge = errors.New(`the files do not fit: raise the volume's "size", or make room on the primary machine's disk`)

// refresh takes a round now and then, and when the volume has shrunk. Without a copy nothing else may take one, and
// the last round keeps the files that were deleted since.
func (w *writer) refresh(ctx context.Context) error {
	for pause := lateLimit; ; pause = refreshInterval {
		awaitShrinking(ctx, w, pause)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if _, release, err := roundOfNow(w); err == nil {
			release()
		}
		expireJournal(w)
		w.warn(ctx, "failed to delete old rounds", w.history.prune())
	}
}

// awaitShrinking waits until a writer reports that its volume has become smaller, but at most for some time.
func awaitShrinking(ctx context.Context, w *writer, limit time.Duration) {
	var largest uint64
	w.holding.awaitFor(ctx, limit, func(h **copiespb.Holding) bool {
		largest = max(largest, (*h).GetBytes())
		return (*h).GetBytes()+slack < largest
	})
}
