package copies

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

// receiver is a machine's work for a volume in a role in which it takes the rounds of one sender.
type receiver struct {
	*holder
	role  role
	files *btrfs.Volume
	ctx   context.Context // ends with the role

	// busy is held while the stored rounds are read or changed. A role ends only when nobody holds it, so the report of
	// the next role counts every round that this one has confirmed.
	busy sync.Mutex
	// taken is what the volume has taken of the store's reserve. It is guarded by busy.
	taken growth
	// interrupt ends the newest call. A sender makes one call at a time, so it has given up the earlier ones.
	interrupt shared[context.CancelFunc]
	// overflowAt is when the last round began to arrive, if the store had no room for it. Otherwise it is zero.
	overflowAt shared[time.Time]
}

// copy takes the rounds of the role's sender until ctx ends. The source of a handover sends instead.
func (h *holder) copy(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume, r role) error {
	h.warn(ctx, "failed to apply the newest rounds", files.ApplyLog())
	_, failure := noteUnapplied(h, files)
	if failure != nil && r.isHandover {
		// The machine cannot send its newest round, and an older one would pass for all that it has confirmed.
		h.report(func(holding *copiespb.Holding) { markBroken(holding, v) })
		return failure
	}
	stored, err := storedRounds(files)
	if err != nil {
		return err
	}
	first := &copiespb.Holding{Generation: r.generation, Round: r.offer(stored).proto(), Problem: describe(failure)}
	if r.isHandover {
		first.Earlier = stored.before(r.offer(stored)).proto()
	}
	h.resetReport(first)
	self := h.service.cluster.get().self
	switch {
	case stored.newest().generation > r.generation:
		<-ctx.Done() // The servers were restored from an older snapshot, and learn that from the report.
		return ctx.Err()
	case r.isHandover && r.sender == self:
		return h.handOver(ctx, files, v, r, stored)
	}
	ctx, cancel := context.WithCancel(ctx)
	rc := &receiver{holder: h, role: r, files: files, ctx: ctx}
	h.service.setReceiver(h.id, rc)
	defer rc.close(cancel)
	if r.isHandover {
		<-ctx.Done()
		return ctx.Err()
	}
	return asideKeeper{h, files}.run(ctx)
}

// offer returns the round that a machine with these rounds reports.
func (r role) offer(stored rounds) round {
	if stored.has(r.handed) {
		return r.handed
	}
	return stored.newest()
}

// close returns when no call can confirm anything any more.
func (r *receiver) close(cancel context.CancelFunc) {
	r.service.setReceiver(r.id, nil)
	cancel()
	r.busy.Lock()
	defer r.busy.Unlock()
}

// serve runs fn for a call of the sender, and answers with the stored rounds.
func (r *receiver) serve(ctx context.Context, fn func(context.Context) error) (*linkpb.RoundsResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	r.interrupt.update(func(earlier *context.CancelFunc) {
		if *earlier != nil {
			(*earlier)()
		}
		*earlier = cancel
	})
	r.busy.Lock()
	defer r.busy.Unlock()
	if r.ctx.Err() != nil {
		return nil, errs.New(errs.Conflict, "the volume has another sender now")
	}
	if err := fn(ctx); err != nil {
		return nil, err
	}
	stored, err := storedRounds(r.files)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "%w", err)
	}
	if r.role.isHandover {
		r.report(func(h *copiespb.Holding) { h.Round = r.role.offer(stored).proto() })
	}
	// A sender that saw the unapplied rounds would count them as confirmed. But it rebuilds only a copy that answers.
	unapplied, _ := noteUnapplied(r.holder, r.files)
	return &linkpb.RoundsResponse{Rounds: stored.without(unapplied).proto()}, nil
}

// receive stores the round of a stream, and deletes the rounds that no holder needs any more.
func (r *receiver) receive(ctx context.Context, first *linkpb.Piece, stream linkpb.LinkService_ReceiveServer) error {
	header := first.GetHeader()
	if header.GetVolume().GetRebuild() {
		return r.rebuild(ctx, first, stream)
	}
	if _, failure := noteUnapplied(r.holder, r.files); failure != nil {
		r.report(func(h *copiespb.Holding) { h.Problem = describe(failure) })
		return failure
	}
	arriving := roundOf(header.GetRound())
	if arriving.isZero() || arriving.generation > r.role.generation {
		return errs.New(errs.Conflict, "the round is not one of this generation")
	}
	stored, err := storedRounds(r.files)
	if err != nil {
		return errs.New(errs.Unavailable, "%w", err)
	}
	parent := roundOf(header.GetParent())
	if !parent.isZero() && !stored.has(parent) {
		return errs.New(errs.NotFound, "the copy lacks the round %s", parent.name())
	}
	// Old rounds go first, or a full store would never get room again.
	keep := roundsOf(header.GetKeep()).with(stored.newest(), parent, arriving)
	r.prune(ctx, stored.without(keep), stored.before(stored.with(arriving).newest()))
	if stored.has(arriving) {
		return errs.ToStatus(r.service.batches.await(ctx, header.GetBatch()))
	}
	return r.store(ctx, first, stream, func(in io.Reader) error {
		// The store itself refuses only large rounds, and many small ones would fill it too.
		if !r.role.isHandover && refusesRounds(&r.taken, r.volume().Bytes(), r.service.room.get().Room) {
			return errs.New(errs.Exhausted, "the volume storage is full, apart from its reserve: make room on its disk")
		}
		return r.service.batches.hold(ctx, header.GetBatch(), in, func(ctx context.Context, in io.Reader) error {
			// The next writer needs the files of a handover at once, and a damaged copy may be unable to apply a round.
			if r.role.isHandover || r.service.health.get().of(r.id).Damage != nil {
				return r.files.Receive(ctx, arriving.name(), in)
			}
			return r.files.Append(ctx, arriving.name(), header.GetBatch().GetId(), in)
		})
	})
}

// trim deletes the rounds that no holder needs any more, while no new round arrives.
func (r *receiver) trim(ctx context.Context, ref *linkpb.Ref) error {
	keep := roundsOf(ref.GetKeep())
	if len(keep) == 0 {
		return nil
	}
	stored, err := storedRounds(r.files)
	if err != nil {
		return errs.New(errs.Unavailable, "%w", err)
	}
	newest := stored.newest()
	if !keep.has(newest) {
		return nil // The sender does not know what this copy has, or a later call has overtaken this one.
	}
	var earlier rounds
	if roundOf(ref.GetSettled()) != newest {
		earlier = stored.before(newest)
	}
	r.prune(ctx, stored.without(keep), earlier)
	return nil
}

// prune deletes surplus rounds. As long as the store has room, it spares the earlier rounds that a takeover would keep.
func (r *receiver) prune(ctx context.Context, surplus, earlier rounds) {
	usage := r.service.own.get().store.Usage()
	hasRoom := !usage.IsTight() && usage.Excess() == 0 && r.overflowAt.get().IsZero()
	if hasRoom {
		surplus = surplus.without(earlier)
	}
	if len(surplus) > 0 && !r.role.isHandover {
		r.warn(ctx, "failed to delete old rounds", r.files.Delete(surplus.names()...))
	}
}

// store passes the data of a stream to save, and reports how that ends.
func (r *receiver) store(
	ctx context.Context, first *linkpb.Piece, stream linkpb.LinkService_ReceiveServer, save func(io.Reader) error,
) error {
	in, out := io.Pipe()
	defer in.Close()
	defer context.AfterFunc(ctx, func() { _ = out.CloseWithError(ctx.Err()) })()
	// The goroutine ends with the call, since only that ends its wait for a piece.
	fail := func(err error) { _ = out.CloseWithError(err) }
	task.Start(func() { fail(copyPieces(out, first, stream)) }, fail)
	began := time.Now()
	err := save(in)
	if errs.Is(err, errs.Exhausted) {
		r.overflowAt.set(began)
	} else {
		r.overflowAt.set(time.Time{})
	}
	if ctx.Err() == nil {
		r.report(func(h *copiespb.Holding) { h.Problem = describe(err) })
	}
	keepsKind := errs.Is(err, errs.Exhausted) || errs.Is(err, errs.Conflict)
	if err == nil || ctx.Err() != nil || keepsKind {
		return errs.ToStatus(err)
	}
	return errs.New(errs.Invalid, "store the round: %w", err) // All files may succeed where differences fail.
}

// handOver sends the round of a handover, and the volume's snapshots, to the other holders. It returns when ctx ends.
func (h *holder) handOver(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume, r role, stored rounds) error {
	if !stored.has(r.handed) {
		return errors.New("this machine lacks the round that the next primary machine should get")
	}
	// The handover ends with the arrival of its own round, so that goes last.
	wanted := append(namedRounds(v).shared(stored).without(rounds{r.handed}), r.handed)
	group := task.NewGroup(ctx)
	for _, machine := range otherHolders(v, r.sender) {
		group.Go(machine, func(ctx context.Context) error {
			pause := backoff.New(retryPause/5, maxRetryPause)
			var refused refusals
			for {
				err := sendAll(ctx, h.remote(machine, r.generation), files, stored, wanted, &refused)
				if err == nil {
					return nil
				}
				h.warn(ctx, "failed to hand the volume over to "+machine, err)
				if err := pause.Wait(ctx); err != nil {
					return err
				}
			}
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

// sendAll sends those of the wanted rounds that a copy lacks, in their order.
func sendAll(ctx context.Context, to remote, files *btrfs.Volume, stored rounds, wanted []round, n *refusals) error {
	has, err := to.rounds(ctx)
	for _, r := range wanted {
		if err == nil && !has.has(r) {
			has, err = to.send(ctx, files, n.adapt(transfer{round: r, parent: stored.shared(has).newest()}))
			n.note(err)
		}
	}
	return err
}
