package copies

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/internal/task"
)

// This file has what must go on while the store hangs. Nothing can interrupt a call to such a store, so a holder's role
// cannot even end.

// measureTimeout is how long the machine's facts wait for the store.
const measureTimeout = time.Second

func (s *Service) errHung() error {
	return fmt.Errorf(`the volume storage in %s hangs: look for the cause with "journalctl -k", and then reboot the machine`,
		s.cfg.Store.Dir)
}

// Facts returns what the cluster should know of the machine's store. If the store does not answer at once, its figures
// are those of the last call.
func (s *Service) Facts() *copiespb.StoreFacts {
	if s.measuring.TryLock() {
		done := make(chan struct{})
		measure := func() {
			defer close(done)
			defer s.measuring.Unlock()
			s.facts.set(s.measureStore())
		}
		task.Start(measure, func(err error) { s.cfg.Logger.Error("failed to measure the volume storage", "error", err) })
		select {
		case <-done:
		case <-time.After(measureTimeout):
		}
	}
	facts := proto.CloneOf(s.facts.get())
	if s.isHung.get() {
		facts.Problem = describe(s.errHung())
	}
	return facts
}

// hangHandler acts for a holder whose store hangs. It never touches the store.
type hangHandler struct{ *holder }

func (h hangHandler) handle(ctx context.Context) error {
	return task.Run(ctx, h.reportHangs, h.stepDownWhileHung)
}

// reportHangs tells the cluster when the store begins and ceases to hang.
func (h hangHandler) reportHangs(ctx context.Context) error {
	reported := false
	for h.service.isHung.await(ctx, func(isHung *bool) bool { return *isHung != reported }) {
		h.report(func(holding *copiespb.Holding) {
			reported = h.service.isHung.get()
			holding.Hung = reported
		})
	}
	return ctx.Err()
}

// stepDownWhileHung stops the apps of a writer that was deposed while its store hangs. Until the cluster hears of that,
// all containers of this machine are cut off from the others.
func (h hangHandler) stepDownWhileHung(ctx context.Context) error {
	for h.service.isHung.await(ctx, func(isHung *bool) bool { return *isHung }) {
		v := h.volume()
		if slices.Contains(v.GetDeposed(), h.service.cluster.get().self) {
			h.warn(ctx, "failed to give up the volume of volume storage that hangs", h.stopAppsWhileHung(ctx, v))
		}
		h.awaitNews(ctx, v, lateLimit)
		if ctx.Err() != nil {
			break
		}
	}
	return ctx.Err()
}

// stopAppsWhileHung gives up when the store answers again, because the holder's next role then stops the apps.
func (h hangHandler) stopAppsWhileHung(ctx context.Context, v *copiespb.Volume) error {
	ctx, cancel := context.WithCancel(ctx)
	var watcher task.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		h.service.isHung.await(ctx, func(isHung *bool) bool { return !*isHung })
		cancel()
	})
	if err := h.stopApps(ctx, v); err != nil {
		return err
	}
	h.report(func(holding *copiespb.Holding) {
		if holding.GetGeneration() < v.GetGeneration() {
			markBroken(holding, v)
		}
	})
	return nil
}
