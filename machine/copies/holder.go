package copies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/internal/backoff"
	"waypoint/internal/task"
)

const (
	// brokenAfter is how long a writer's store must fail before the writer asks for a takeover.
	brokenAfter = 15 * time.Second
	// warnInterval is the shortest time between two log lines about the same failure.
	warnInterval = time.Minute
)

// holder is a machine's work for one volume.
type holder struct {
	service *Service
	id      string
	logger  hclog.Logger

	last    shared[*copiespb.Volume]  // the cluster's last word, which stays when the volume is no longer listed
	holding shared[*copiespb.Holding] // what to report; a value is never changed

	warnMu   sync.Mutex
	warnedAt map[string]time.Time // by message
}

// role is what a machine does for a volume. A holder begins anew whenever that changes.
type role struct {
	generation uint64
	deletes    bool
	writes     bool
	// sender is the only machine whose rounds count. It is this machine itself for the source of a handover.
	sender string
	// handed is the round with which the next writer begins. It is set only during a handover.
	handed     round
	isHandover bool
}

func roleOf(v *copiespb.Volume, self string) role {
	r := role{generation: v.GetGeneration(), sender: v.GetWriter()}
	isNeeded := v.GetWriter() == self || slices.Contains(v.GetConfirmers(), self) ||
		(v.GetPhase() == copiespb.Volume_PHASE_HANDOVER && v.GetHandover().GetSource() == self)
	switch {
	case v.GetRemoved() || (v.Holder(self).GetLeaving() && !isNeeded):
		r.deletes = true
	case v.GetPhase() == copiespb.Volume_PHASE_HANDOVER:
		r.isHandover = true
		r.sender = v.GetHandover().GetSource()
		r.handed = roundOf(v.GetHandover().GetRound())
	default:
		r.writes = v.GetWriter() == self
	}
	return r
}

func (h *holder) volume() *copiespb.Volume { return h.last.get() }

// awaitNews waits until the cluster has changed the volume, but at most for some time.
func (h *holder) awaitNews(ctx context.Context, known *copiespb.Volume, limit time.Duration) {
	h.last.awaitFor(ctx, limit, func(v **copiespb.Volume) bool { return *v != known })
}

func (h *holder) remote(machine string, generation uint64) remote {
	return remote{service: h.service, machine: machine, ref: &linkpb.Ref{Id: h.id, Generation: generation}}
}

// run plays one role after the other until ctx ends.
func (h *holder) run(ctx context.Context) {
	_ = task.Run(ctx, h.sendReports, damageReporter{h}.run, hangHandler{h}.handle, func(ctx context.Context) error {
		for ctx.Err() == nil {
			self := h.service.cluster.get().self
			v := h.volume()
			current := roleOf(v, self)
			err := task.Run(ctx,
				func(ctx context.Context) error { return h.persist(ctx, v, current) },
				func(ctx context.Context) error {
					h.last.await(ctx, func(v **copiespb.Volume) bool { return roleOf(*v, self) != current })
					return context.Canceled
				})
			if !errors.Is(err, context.Canceled) {
				h.warn(ctx, "failed to keep the volume", err)
			}
		}
		return ctx.Err()
	})
}

// persist plays a role until ctx ends. It reports each failure, and tries again.
func (h *holder) persist(ctx context.Context, v *copiespb.Volume, r role) error {
	pause := backoff.New(retryPause, lateLimit)
	failingSince := time.Now()
	for {
		began := time.Now()
		err := task.Protect(func() error { return h.play(ctx, v, r) })
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Since(began) > brokenAfter {
			failingSince = time.Now()
		}
		h.warn(ctx, "failed to keep the volume; retrying", err)
		isHopeless := errors.Is(err, errLacking) || time.Since(failingSince) > brokenAfter
		h.report(func(holding *copiespb.Holding) {
			holding.Problem = describe(err)
			holding.Writing = false
			if r.writes && isHopeless {
				holding.Generation = r.generation
				holding.Broken = true
			}
		})
		if err := pause.Wait(ctx); err != nil {
			return err
		}
		if now := h.volume(); roleOf(now, h.service.cluster.get().self) == r {
			v = now
		}
	}
}

// play returns only with an error.
func (h *holder) play(ctx context.Context, v *copiespb.Volume, r role) error {
	files, err := h.service.files(ctx, h.id)
	if err != nil {
		return errors.Join(err, h.stepDownWithoutStore(ctx, v, r))
	}
	if r.writes {
		return h.write(ctx, files, v)
	}
	if err := h.stopWriting(ctx, files, v); err != nil {
		return err
	}
	if !r.deletes {
		return h.copy(ctx, files, v, r)
	}
	if !v.GetRemoved() {
		if err := (asideKeeper{h, files}).outlast(ctx, r); err != nil {
			return err
		}
	}
	if err := files.Remove(); err != nil {
		return fmt.Errorf("delete the volume: %w", err)
	}
	h.service.health.changeVolume(h.id, func(v *volumeHealth) { *v = volumeHealth{} })
	h.logger.Info("deleted this machine's copy of the volume")
	h.resetReport(&copiespb.Holding{Generation: r.generation, Deleted: true})
	<-ctx.Done()
	return ctx.Err()
}

// warn logs each kind of failure once in a while, and nothing when the work is ending anyway.
func (h *holder) warn(ctx context.Context, message string, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	h.warnMu.Lock()
	defer h.warnMu.Unlock()
	if time.Since(h.warnedAt[message]) > warnInterval {
		h.warnedAt[message] = time.Now()
		h.logger.Warn(message, "error", err)
	}
}
