package copies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

const (
	// pollInterval is the time between two looks at something that changes without an event.
	pollInterval = time.Second
	// hedgeDelay is how long a write waits for the preferred copy before the other copies get its round too.
	hedgeDelay = 300 * time.Millisecond
	// callTimeout limits a call that carries no files.
	callTimeout = 3 * time.Second
	// retryPause is the pause after a failure.
	retryPause = 250 * time.Millisecond
)

// writer is a machine's work for a volume in one generation in which it writes.
type writer struct {
	*holder
	generation uint64
	files      *btrfs.Volume
	ended      <-chan struct{} // closed when the machine stops being this writer

	subpaths *subpathKeeper
	senders  sync.Map // by machine

	history *history
	ledger  shared[ledger] // changed only with note
	// confirmed follows the ledger's newest confirmed ticket. Writes wait for this, since it changes less often.
	confirmed shared[ticket]
	journal   shared[journalRounds]
	// fillFailure says why the last attempt to fill the volume has failed.
	fillFailure shared[error]
}

// write opens the volume's files for its apps, and keeps the copies up to date until ctx ends.
func (h *holder) write(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume) error {
	stored, err := h.open(ctx, files, v)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &writer{
		holder:     h,
		generation: v.GetGeneration(),
		files:      files,
		ended:      ctx.Done(),
		subpaths:   &subpathKeeper{holder: h},
		history:    newHistory(files, v.GetGeneration(), stored, h.volume),
	}
	w.ledger.set(newLedger(quorumOf(v), v.GetConfirmersVersion()))
	inheritJournal(w, stored)
	// With a ledger that knows no copies yet, the writer would give up its confirmers.
	wish := h.service.cluster.get()
	w.note(func(l *ledger) { l.setCopies(otherHolders(v, wish.self), wish.isDown, time.Now()) })
	// The first round marks the generation as begun on this machine's disk, before any app can write.
	if !w.canTakeRounds() && stored.newest().generation < w.generation {
		_, err := w.history.trouble()
		return err
	}
	if v.GetFill() == nil {
		if err := w.show(); err != nil {
			return err
		}
	}
	if err := w.showSnapshots(v); err != nil {
		return err
	}
	h.resetReport(&copiespb.Holding{Generation: w.generation, Writing: true, Subpaths: w.subpaths.show()})
	h.service.setWriter(h.id, w)
	defer h.service.setWriter(h.id, nil)
	defer w.history.close()
	h.logger.Info("this machine writes to the volume", "generation", w.generation)
	sizes := &sizeKeeper{writer: w}
	return task.Run(ctx, w.watch, w.runSenders, w.keepConfirmers, w.keepApproving, sizes.run, snapshotKeeper{w}.run,
		w.publish, w.takeSnapshots, w.fill, w.refresh, w.subpaths.run, comparer{w}.run, cloneKeeper{writer: w}.run,
		asideKeeper{h, files}.run)
}

// errLacking means that a machine is the writer, but does not have the files that it should continue with.
var errLacking = errors.New("this machine lacks the files with which it should go on")

// open makes the writable files of a volume's generation unless they exist, and returns the stored rounds.
func (h *holder) open(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume) (rounds, error) {
	live, err := files.Live()
	if err != nil {
		return nil, err
	}
	if live != 0 && live != v.GetGeneration() {
		if err := h.stopWriting(ctx, files, v); err != nil {
			return nil, err
		}
	}
	stored, err := storedRounds(files)
	if err != nil {
		return nil, err
	}
	if newest := stored.newest(); newest.generation > v.GetGeneration() {
		h.report(func(holding *copiespb.Holding) { holding.Round = newest.proto() })
		return nil, errLacking // The servers were restored from an older snapshot.
	}
	if live == v.GetGeneration() {
		return stored, nil
	}
	// A round of this generation shows that its files have existed. New ones would lack what was written to them.
	base := roundOf(v.GetBase())
	hasBase := stored.has(base) || (base.isZero() && len(stored) == 0)
	isFirstTime := v.GetPhase() == copiespb.Volume_PHASE_OPENING && stored.newest().generation < v.GetGeneration()
	if !hasBase || !isFirstTime {
		return nil, errLacking
	}
	if v.GetFill().GetOrigin() != nil {
		return stored, h.service.fork(ctx, files, v)
	}
	if err := files.MakeLive(v.GetGeneration(), base.name()); err != nil {
		return nil, fmt.Errorf("make the writable files: %w", err)
	}
	return stored, nil
}

// fork makes the first files of a volume from those of another volume in the store.
func (s *Service) fork(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume) error {
	origin := v.GetFill().GetOrigin()
	other, err := s.files(ctx, origin.GetId())
	if err != nil {
		return err
	}
	path := other.LivePath(origin.GetGeneration())
	if origin.GetRound() != nil {
		path = other.SnapshotPath(roundOf(origin.GetRound()).name())
	}
	if err := btrfs.Fork(path, files, v.GetGeneration()); err != nil {
		return fmt.Errorf("take a snapshot of the forked volume: %w", err)
	}
	return nil
}

// note changes the ledger, and wakes the writes that this confirms.
func (w *writer) note(change func(*ledger)) {
	w.ledger.update(func(l *ledger) {
		change(l)
		if confirmed := l.confirmed(); confirmed > w.confirmed.get() {
			w.confirmed.set(confirmed)
		}
	})
}

// confirm returns when no takeover can lose what was written before the call.
func (w *writer) confirm(ctx context.Context) error {
	_, err := confirmTicket(ctx, w, 0, false)
	return err
}

// confirmTicket is like confirm. A patient caller may get a pending ticket instead of a confirmation, and passes that
// as t to go on waiting. A ticket from before a restart is safe too: all tickets of this writer came after its write.
func confirmTicket(ctx context.Context, w *writer, t ticket, isPatient bool) (pending ticket, err error) {
	w.note(func(l *ledger) {
		if t == 0 || t > l.demanded {
			t = l.demand(time.Now())
		}
		if !isPatient {
			l.impatient = max(l.impatient, t)
		}
	})
	hedge := time.NewTimer(hedgeDelay)
	defer hedge.Stop()
	progress := time.NewTicker(pendingInterval)
	defer progress.Stop()
	for {
		var confirmed ticket
		changed := w.confirmed.read(func(newest *ticket) { confirmed = *newest })
		if confirmed >= t {
			return 0, nil
		}
		select {
		case <-changed:
		case <-hedge.C:
			w.note(func(l *ledger) { l.urgent = max(l.urgent, t) })
		case <-progress.C:
			var isCopying bool
			w.ledger.read(func(l *ledger) { isCopying = hasBusyConfirmer(l, time.Now()) })
			if isPatient && isCopying {
				return t, nil
			}
		case <-w.ended:
			return 0, errWriterEnded
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

var errWriterEnded = errors.New("the machine has stopped writing")

func (w *writer) hasEnded() bool {
	return task.IsClosed(w.ended)
}

// look returns the newest ticket, and a round with all that was written before that ticket. The round is kept until
// release is called.
func (w *writer) look() (t ticket, r round, release func(), err error) {
	taken := takeInstant(w, siblings(w))
	own := taken[w]
	delete(taken, w)
	taken.release()
	return own.ticket, own.round, own.release, own.err
}

// keepConfirmers tells the cluster which copies confirm writes.
func (w *writer) keepConfirmers(ctx context.Context) error {
	agreedAt := time.Now() // when the cluster's last wish had the version that the writer knows
	isDue := func(l *ledger) bool {
		_, isChange := l.wanted(time.Now())
		return isChange
	}
	for ctx.Err() == nil {
		began := momentOf(w)
		v := began.volume
		now := time.Now()
		var wanted quorum
		var isChange, isAgreed bool
		w.note(func(l *ledger) {
			l.wantedAcks = int(v.GetWantedAcks())
			isAgreed = v.GetGeneration() == w.generation && v.GetConfirmersVersion() >= l.version
			if isAgreed {
				l.learn(quorumOf(v), v.GetConfirmersVersion(), now)
				agreedAt = now
			}
			noteBusy(l, w.service.traffic.isBusy, now)
			wanted, isChange = l.wanted(now)
		})
		// The version stays lower if the servers were restored from a snapshot. The answer to a proposal shows that.
		if isChange || now.Sub(agreedAt) > lateLimit {
			agreedAt = now
			w.propose(ctx, wanted)
		}
		w.ledger.awaitFor(ctx, pollInterval, isDue)
		if isAgreed && !isChange {
			w.rest(ctx, began, func(l *ledger) bool { return l.isWaiting() || isDue(l) })
			agreedAt = time.Now()
		}
	}
	return ctx.Err()
}

// propose asks the cluster to record a quorum, once its machines have all confirmed writes.
func (w *writer) propose(ctx context.Context, q quorum) {
	set := q.machines
	if len(set) == 0 && len(w.ledger.get().confirmers) > 0 {
		// The copies are late too if this store hangs. The call then waits, and they can take over.
		_ = w.service.own.get().store.Probe()
		// They are also late if this machine receives nothing. Its proposal would still arrive, and prevent a takeover.
		if err := w.checkGeneration(ctx); err != nil {
			w.warn(ctx, "failed to reach the servers in order to go on without copies", err)
			_ = task.Sleep(ctx, retryPause)
			return
		}
	}
	if len(set) == 0 && !w.canTakeRounds() {
		_ = task.Sleep(ctx, pollInterval) // The fault is the writer's own, and the copies may have to take over.
		return
	}
	var t ticket
	var before ledger
	w.note(func(l *ledger) {
		before = *l
		t = l.prepare(q)
	})
	isReady := w.ledger.awaitFor(ctx, promptLimit, func(l *ledger) bool { return l.isCoveredByAll(set, t) })
	isRepeated := slices.ContainsFunc(before.proposed, q.equal)
	if !isReady || isRepeated {
		w.note((*ledger).withdraw)
	}
	if !isReady {
		return
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request := &copiespb.SetConfirmersRequest{
		Id: w.id, Generation: w.generation, ConfirmersVersion: before.version, Confirmers: set,
	}
	if q.acks > 1 {
		request.Acks = uint32(q.acks)
	}
	answer, err := w.service.cfg.API.SetConfirmers(call, request)
	v := answer.GetVolume()
	if err != nil || v.GetGeneration() != w.generation {
		w.warn(ctx, "failed to record which copies confirm writes", err)
		_ = task.Sleep(ctx, retryPause)
		return
	}
	w.note(func(l *ledger) { l.learn(quorumOf(v), v.GetConfirmersVersion(), time.Now()) })
	if !slices.Equal(before.confirmers, v.GetConfirmers()) {
		w.logger.Info("other copies confirm writes now", "before", before.confirmers, "now", v.GetConfirmers())
	}
}

// roundOfNow returns a round with all that was written before the call. The round is kept until release is called.
func roundOfNow(w *writer) (r round, release func(), err error) {
	w.note(func(l *ledger) { l.issued++ })
	_, r, release, err = w.look()
	return r, release, err
}

func (w *writer) canTakeRounds() bool {
	_, release, err := roundOfNow(w)
	if err == nil {
		release()
	}
	return err == nil
}

// keepApproving asks the servers about each write while the volume has too few confirmers.
func (w *writer) keepApproving(ctx context.Context) error {
	for w.ledger.await(ctx, func(l *ledger) bool { return l.needsApproval() && l.approved < l.demanded }) {
		t, _, release, err := w.look()
		if err == nil {
			release()
			err = w.checkGeneration(ctx)
		}
		if err != nil {
			w.warn(ctx, "failed to confirm a write that too few copies get", err)
			if err := task.Sleep(ctx, retryPause); err != nil {
				return err
			}
			continue
		}
		w.note(func(l *ledger) { l.approve(t, time.Now()) })
		w.warn(ctx, "failed to delete old rounds", w.history.prune())
	}
	return ctx.Err()
}

// checkGeneration asks the cluster whether this machine still writes. Without enough copies, nobody else would tell
// it that a user has forced a takeover.
func (w *writer) checkGeneration(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answer, err := w.service.cfg.API.GetHeld(ctx, &copiespb.GetRequest{Id: w.id})
	if err == nil && answer.GetVolume().GetGeneration() != w.generation {
		return errs.New(errs.Conflict, "the volume has the generation %d now", answer.GetVolume().GetGeneration())
	}
	return err
}
