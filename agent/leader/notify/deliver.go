package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader"
	"waypoint/agent/leader/notify/send"
	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/task"
)

const (
	// gather is how long an event waits for others to share its message.
	gather = 10 * time.Second
	// A target gets a burst of messages, and then one in each pace.
	burst = 5
	pace  = 5 * time.Minute
	// testPause is the least time between an attempt and a test.
	testPause = 2 * time.Second

	// sendTimeout bounds an attempt. Mail servers may scan a message before they confirm it, and an attempt that ends
	// during that time results in a copy.
	sendTimeout = 2 * time.Minute
	// testTimeout takes its place for a mere test, whose result somebody waits for.
	testTimeout = notifypb.TestWait - 5*time.Second
	// takeoverPause is how long after the start of an attempt another leader may repeat it. An attempt ends with its
	// leader's term.
	takeoverPause = 11 * time.Second
	// Pauses after failures double within these bounds, unless the target asks for a longer one.
	minRetry, maxRetry = 10 * time.Second, 15 * time.Minute
	maxRetryAfter      = time.Hour
	// maxRejections is the number of failures after which a message that is rejected makes way for the next.
	maxRejections = 5
	// maxCopies is how often a leader sends a message that the target takes but does not confirm.
	maxCopies = 3
	// maxDeferrals is the number of failures after which a mail no longer waits for recipients that are refused for now.
	maxDeferrals = 3
	// applyPause follows a command that has failed.
	applyPause = time.Second
)

// deliver keeps a goroutine for each target that is due, so that none waits for another.
func (n Notifier) deliver(ctx context.Context, lead leader.Term) error {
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
	unconfirmed := map[string]*copies{} // by target
	for ctx.Err() == nil {
		watch, next := state.NewWatchSet(), time.Duration(math.MaxInt64)
		for id, done := range running { // before the state is read, which then has their results
			if ended(done) {
				delete(running, id)
			} else {
				watch.Also(done)
			}
		}
		tx := n.Store.Read().Watch(watch)
		maps.DeleteFunc(unconfirmed, func(id string, _ *copies) bool { return tx.NotifyTarget(id) == nil })
		for _, t := range tx.NotifyTargets() {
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
			sent := cmp.Or(unconfirmed[t.GetId()], &copies{})
			unconfirmed[t.GetId()] = sent
			attempts.Go(func() {
				defer close(done)
				n.attempt(ctx, lead, t, sent)
			})
		}
		watch.WaitTimeout(ctx, next)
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

// copies counts the attempts that a target has not confirmed, for its latest message. Each of them may have arrived.
type copies struct {
	messageID string
	count     int
}

// add counts an attempt, and returns how many there were for its message.
func (c *copies) add(messageID string) int {
	if c.messageID != messageID {
		*c = copies{messageID: messageID}
	}
	c.count++
	return c.count
}

// attempt sends a target's message once. A message that has arrived is sent again only if the target has not confirmed
// it, or if the result is not recorded.
func (n Notifier) attempt(ctx context.Context, lead leader.Term, t *notifypb.Target, unconfirmed *copies) {
	now, paced := n.Now(), t.GetOutbox().GetPacedUntil()
	if !t.GetOutbox().Testing() {
		paced = timestamppb.New(later(paced.AsTime(), now).Add(pace))
	}
	if err := apply(ctx, lead, &commandpb.Command_NotifyAttempt{NotifyAttempt: &commandpb.NotifyAttempt{
		Id: t.GetId(), MessageId: ids.New(), RetryAt: timestamppb.New(now.Add(takeoverPause)), PacedUntil: paced,
	}}); err != nil {
		_ = task.Sleep(ctx, applyPause)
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
			retry = max(retry, min(known.RetryAfter, maxRetryAfter))
			report.GiveUp = known.Rejected && failures+1 >= maxRejections
			if known.Unconfirmed {
				report.GiveUp = unconfirmed.add(report.GetMessageId()) >= maxCopies
			}
		}
		report.Error, report.RetryAt = err.Error(), timestamppb.New(n.Now().Add(retry))
		if report.GetError() != t.GetStatus().GetError() {
			n.Logger.Warn("cannot send a notification", "target", t.GetName(), "project", t.GetProject(), "error", err)
		}
	}
	for apply(ctx, lead, &commandpb.Command_NotifyReport{NotifyReport: report}) != nil && ctx.Err() == nil {
		_ = task.Sleep(ctx, applyPause)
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
	timeout := sendTimeout
	if isMereTest(t.GetOutbox().GetMessage()) {
		timeout = testTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.Send(ctx, to, t.GetOutbox().GetMessage())
}

// waitsForAll reports whether a target's message is held back if a recipient is refused for now. The state does not say
// who has a message, so it goes out once, to all who are accepted then. A mere test has no later attempt to wait for.
func waitsForAll(t *notifypb.Target) bool {
	return t.GetStatus().GetFailures() < maxDeferrals && !isMereTest(t.GetOutbox().GetMessage())
}

// isMereTest reports whether a message has no other events than tests.
func isMereTest(m *notifypb.Message) bool {
	return !slices.ContainsFunc(m.GetEvents(), func(e *notifypb.Event) bool { return !e.IsTest() })
}
