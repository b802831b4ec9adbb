package copies

import (
	"context"
	"errors"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/internal/diskspace"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

// This file measures the store and the volumes that this machine writes to, and carries out what a quota decides.

const (
	// The store's room is read every busyInterval until busyTime after a write, and else every idleInterval.
	busyInterval = 100 * time.Millisecond
	busyTime     = 3 * time.Second
	idleInterval = 10 * time.Second
	// A volume is measured in at most one part in measureShare of the time, or in urgentShare if it may be full.
	measureShare = 200
	urgentShare  = 10
	// All volumes are measured at once when the store has lost one part in roomSteps of its room.
	roomSteps = 32
	// A size is reported after reportInterval, or after promptInterval if it has changed by more than slack.
	reportInterval = time.Minute
	promptInterval = 5 * time.Second
	// engineTimeout limits a call that limits or stops apps.
	engineTimeout = 30 * time.Second
)

// The limits that Engine.LimitFiles gets, beside 0.
const (
	SmallFile   uint64 = 64 << 10
	NoFileLimit uint64 = math.MaxUint64
)

// roomReading is one look at the store.
type roomReading struct {
	btrfs.Room
	at time.Time
	// consumed is the sum of all losses of room, so one volume's deletions do not hide another's growth.
	consumed uint64
}

// watchRoom reads the store's room until ctx ends.
func (s *Service) watchRoom(ctx context.Context) error {
	if !s.own.await(ctx, func(o *own) bool { return o.store != nil }) {
		return ctx.Err()
	}
	store := s.own.get().store
	var writtenAt time.Time
	for ctx.Err() == nil {
		room := store.Room()
		last := s.room.get()
		now := time.Now()
		s.room.set(roomReading{room, now, last.consumed + last.Free - min(last.Free, room.Free)})
		if now.Sub(writtenAt) < busyTime {
			_ = task.Sleep(ctx, busyInterval)
			continue
		}
		_ = store.AwaitActivity(ctx, idleInterval) // If that fails, the store always counts as busy.
		if time.Since(now) < idleInterval {
			writtenAt = time.Now()
		}
	}
	return ctx.Err()
}

// measurement is one walk over a volume's files.
type measurement struct {
	bytes uint64
	at    time.Time // when it ended
	took  time.Duration
	// These are from when it began.
	round    round
	size     uint64
	consumed uint64
}

// sizeKeeper keeps a volume within its size, and within its share of the store's reserve.
type sizeKeeper struct {
	writer *writer
	quota  quota
	last   measurement
	trend  diskspace.Trend

	enforced   copiespb.Shortage_Stage
	enforcedAt time.Time // zero at first, since an earlier process may have left limits behind
	isHidden   bool
	deployment string // the ID of the newest snapshot that a deployment has asked for
	reportedAt time.Time
}

func (k *sizeKeeper) run(ctx context.Context) error {
	w := k.writer
	k.quota = resumeQuota(w.holding.get().GetShortage())
	k.deployment = newestDeployment(w.volume())
	w.service.room.await(ctx, func(r *roomReading) bool { return !r.at.IsZero() })
	for ctx.Err() == nil {
		v := w.volume()
		room := w.service.room.get()
		k.step(ctx, v, room)
		limit := idleInterval
		if k.quota.stage != notFull {
			limit = pollInterval
		}
		waiting, cancel := context.WithTimeout(ctx, limit)
		awaitNewsOr(waiting, w.holder, v, &w.service.room, func(r *roomReading) bool { return r.at.After(room.at) })
		cancel()
	}
	return ctx.Err()
}

func (k *sizeKeeper) step(ctx context.Context, v *copiespb.Volume, room roomReading) {
	w := k.writer
	size := v.GetOptions().GetSizeBytes()
	before := k.last.bytes
	if k.isDue(size, room) {
		w.warn(ctx, "failed to measure the volume", k.measure(ctx, size, room))
	}
	if newest := newestDeployment(v); newest > k.deployment {
		k.deployment = newest
		k.quota.enter(min(k.quota.stage, smallFiles)) // The new version may be the one that cleans up.
	}
	// A container that has started since has no limit yet.
	isRepeated := k.quota.stage != notFull && (k.last.bytes > before || time.Since(k.enforcedAt) >= pollInterval)
	if isRepeated || k.quota.stage != k.enforced || k.enforcedAt.IsZero() {
		w.warn(ctx, "failed to change what the volume's apps may write", k.enforce(ctx, v, k.last.bytes > before))
	}
	k.trend.Add(time.Now(), k.last.bytes)
	k.report(size, room.Room)
}

func newestDeployment(v *copiespb.Volume) (snapshotID string) {
	for _, s := range v.GetSnapshots() {
		if s.GetKind() == copiespb.Snapshot_KIND_DEPLOYMENT && (!s.GetOfCheckpoint() || s.GetApp() != "") {
			snapshotID = max(snapshotID, s.GetId())
		}
	}
	return snapshotID
}

// isDue reports whether to measure now. That visits each file, so it is frequent only near a limit.
func (k *sizeKeeper) isDue(size uint64, room roomReading) bool {
	age := time.Since(k.last.at)
	consumed := room.consumed - k.last.consumed
	hasChanged := k.writer.history.all().newest() != k.last.round
	mayExceedSize := size != 0 && k.last.bytes+2*consumed > size
	switch {
	case k.last.at.IsZero() || size != k.last.size || consumed > max(room.Free/roomSteps, slack):
		return true
	case k.quota.stage != notFull || mayExceedSize:
		return age >= urgentShare*k.last.took
	}
	return hasChanged && age >= max(pollInterval, measureShare*k.last.took)
}

// measure measures the writable files, because a round has to wait until a fast writer's data is on the disk.
func (k *sizeKeeper) measure(ctx context.Context, size uint64, room roomReading) error {
	w := k.writer
	began := time.Now()
	newest := w.history.all().newest()
	bytes, err := btrfs.Size(ctx, w.files.LivePath(w.generation))
	if err != nil {
		bytes = max(bytes, k.last.bytes) // What was counted before the failure may already be too much.
	}
	k.last = measurement{
		bytes: bytes, at: time.Now(), took: time.Since(began), round: newest, size: size, consumed: room.consumed,
	}
	k.quota.decide(bytes, size, w.service.room.get().Room)
	return err
}

// enforce makes the quota's stage take effect. A limit on the size of files fails writes, and lets deletions pass.
func (k *sizeKeeper) enforce(ctx context.Context, v *copiespb.Volume, hasGrown bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	w := k.writer
	engine := w.service.cfg.Engine
	stage := k.quota.stage
	if k.isHidden && stage != stopped && v.GetFill() == nil {
		if err := w.show(); err != nil {
			return err
		}
		k.isHidden = false
	}
	switch stage {
	case notFull:
		err = engine.LimitFiles(ctx, v, NoFileLimit)
	case smallFiles:
		err = engine.LimitFiles(ctx, v, SmallFile)
	case noWrites:
		err = engine.LimitFiles(ctx, v, 0)
	case stopped:
		k.isHidden = true
		err = w.service.paths.hide(w.id)
		if k.enforced != stopped || hasGrown { // Otherwise this would end each backup.
			err = errors.Join(err, engine.StopUsers(ctx, v, 0))
		}
	}
	if err != nil {
		return err
	}
	if stage != k.enforced {
		w.logger.Info("changed what the volume's apps may write", "full", stage != notFull, "stage", int(stage),
			"bytes", k.last.bytes)
	}
	k.enforced = stage
	k.enforcedAt = time.Now()
	return nil
}

// report tells the cluster of another stage at once, and of other figures now and then.
func (k *sizeKeeper) report(size uint64, room btrfs.Room) {
	w := k.writer
	bytes := k.last.bytes
	known := w.holding.get()
	shortage := k.shortage(size, room)
	differsMuch := max(bytes, known.GetBytes())-min(bytes, known.GetBytes()) > min(slack, bytes/2)
	pause := reportInterval
	switch {
	case shortage.GetStage() != known.GetShortage().GetStage():
		pause = 0
	case differsMuch || (shortage == nil) != (known.GetShortage() == nil):
		pause = promptInterval
	}
	if time.Since(k.reportedAt) < pause {
		return
	}
	k.reportedAt = time.Now()
	w.report(func(h *copiespb.Holding) {
		h.Bytes = bytes
		h.Shortage = shortage
	})
}

func (k *sizeKeeper) shortage(size uint64, room btrfs.Room) *copiespb.Shortage {
	q := &k.quota
	if q.stage != notFull {
		path := k.writer.files.LivePath(k.writer.generation)
		return &copiespb.Shortage{Stage: q.stage, OfStore: q.ofStore, BaseBytes: q.taken.base, Path: path}
	}
	headroom, ofStore := q.headroom(k.last.bytes, size, room)
	left, isSoon := k.trend.TimeLeft(headroom)
	if !isSoon {
		return nil
	}
	return &copiespb.Shortage{OfStore: ofStore, FullAt: timestamppb.New(time.Now().Add(left))}
}
