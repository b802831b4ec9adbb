package notify

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/internal/ids"
	"waypoint/internal/task"
	"waypoint/leaderloop"
	"waypoint/notify/send"
	"waypoint/state"
)

const (
	// gather is how long an event waits for others to share its message.
	gather = 10 * time.Second
	// A target gets a burst of messages, and then one in each pace.
	burst = 5
	pace  = 5 * time.Minute
	// testPause is the least time between an attempt and a test.
	testPause = 2 * time.Second

	sendTimeout = 10 * time.Second
	// Pauses after failures double within these bounds, unless the target asks for a longer one.
	minRetry, maxRetry = 10 * time.Second, 15 * time.Minute
	maxRetryAfter      = time.Hour
	// maxRejections is the number of failures after which a message that is rejected makes way for the next.
	maxRejections = 5
	// maxDeferrals is the number of failures after which a mail no longer waits for recipients that are refused for now.
	maxDeferrals = 3
	// applyPause follows a command that has failed.
	applyPause = time.Second
)

// deliver keeps a goroutine for each target that is due, so that none waits for another.
func (n Notifier) deliver(ctx context.Context, lead leaderloop.Leader) error {
	var attempts task.WaitGroup
	defer attempts.Wait()
	running, ended := map[string]chan struct{}{}, func(done chan struct{}) bool {
		select {
		case <-done:
			return true
		default:
			return false
		}
	}
	for ctx.Err() == nil {
		watch, next := state.NewWatchSet(), time.Duration(math.MaxInt64)
		for id, done := range running { // before the state is read, which then has their results
			if ended(done) {
				delete(running, id)
			} else {
				watch.Also(done)
			}
		}
		for _, t := range n.Store.Read().Watch(watch).NotifyTargets() {
			at, waits := due(t.GetOutbox())
			if !waits || running[t.GetId()] != nil {
				continue
			}
			if left := at.Sub(n.Now()); left > 0 {
				next = min(next, left)
				continue
			}
			done := make(chan struct{})
			running[t.GetId()] = done
			watch.Also(done)
			attempts.Go(func() {
				defer close(done)
				n.attempt(ctx, lead, t)
			})
		}
		wait(ctx, watch, next)
	}
	return ctx.Err()
}

// due returns the time of the next attempt, if anything waits.
func due(box *notifypb.Outbox) (at time.Time, waits bool) {
	switch {
	case box.GetInFlight(): // by an earlier leader
		return box.GetRetryAt().AsTime(), true
	case box.Testing():
		return box.GetAttemptedAt().AsTime().Add(testPause), true
	case box.GetMessage() != nil:
		return box.GetRetryAt().AsTime(), true
	}
	return later(box.GetQueuedAt().AsTime().Add(gather), box.GetPacedUntil().AsTime().Add(-(burst-1)*pace)), len(box.GetQueue()) > 0
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// attempt sends a target's message once. Only if its result is not recorded can a message that has arrived be sent again.
func (n Notifier) attempt(ctx context.Context, lead leaderloop.Leader, t *notifypb.Target) {
	now, paced := n.Now(), t.GetOutbox().GetPacedUntil()
	if !t.GetOutbox().Testing() {
		paced = timestamppb.New(later(paced.AsTime(), now).Add(pace))
	}
	if err := apply(ctx, lead, &commandpb.Command_NotifyAttempt{NotifyAttempt: &commandpb.NotifyAttempt{
		Id: t.GetId(), MessageId: ids.New(), RetryAt: timestamppb.New(now.Add(sendTimeout + applyPause)), PacedUntil: paced,
	}}); err != nil {
		pause(ctx, applyPause)
		return
	}
	t = n.Store.Read().NotifyTarget(t.GetId())
	if t.GetOutbox().GetMessage() == nil {
		return // it was removed or disabled
	}
	report := &commandpb.NotifyReport{Id: t.GetId(), MessageId: t.GetOutbox().GetMessage().GetId()}
	err := n.send(ctx, t)
	known, _ := errors.AsType[*send.Error](err)
	switch {
	case ctx.Err() != nil:
		return
	case known != nil && known.Partial:
		report.Error, report.GiveUp = err.Error(), true // without RetryAt: it has arrived
		n.Logger.Warn("a notification has not reached all recipients", "target", t.GetName(), "project", t.GetProject(), "error", err)
	case err != nil:
		failures := t.GetStatus().GetFailures()
		retry := min(minRetry<<min(failures, 10), maxRetry)
		if known != nil {
			retry, report.GiveUp = max(retry, min(known.RetryAfter, maxRetryAfter)), known.Rejected && failures+1 >= maxRejections
		}
		report.Error, report.RetryAt = err.Error(), timestamppb.New(n.Now().Add(retry))
		if report.GetError() != t.GetStatus().GetError() {
			n.Logger.Warn("cannot send a notification", "target", t.GetName(), "project", t.GetProject(), "error", err)
		}
	}
	for apply(ctx, lead, &commandpb.Command_NotifyReport{NotifyReport: report}) != nil && ctx.Err() == nil {
		pause(ctx, applyPause)
	}
}

func (n Notifier) send(ctx context.Context, t *notifypb.Target) error {
	text, err := n.Open(t.GetSealedUrl(), state.TargetAAD(t.GetId()))
	if err != nil {
		return fmt.Errorf("open the URL: %w", err)
	}
	to, err := send.Parse(string(text), t.GetRestricted())
	if err != nil {
		return err
	}
	to.WaitForAll = waitsForAll(t)
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return n.Send(ctx, to, t.GetOutbox().GetMessage())
}

// waitsForAll reports whether a target's message is held back if a recipient is refused for now. The state does not say
// who has a message, so it goes out once, to all who are accepted then. A mere test has no later attempt to wait for.
func waitsForAll(t *notifypb.Target) bool {
	return t.GetStatus().GetFailures() < maxDeferrals &&
		slices.ContainsFunc(t.GetOutbox().GetMessage().GetEvents(), func(e *notifypb.Event) bool { return !e.IsTest() })
}
