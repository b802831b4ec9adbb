package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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
	// gather is how long an event waits for other events to share its message.
	gather = 10 * time.Second
	// A target gets up to burst messages at once, and after those one message in each pace.
	burst = 5
	pace  = 5 * time.Minute
	// testPause is the least time between an attempt and a test.
	testPause = 2 * time.Second

	// sendTimeout bounds an attempt. It is long, because mail servers may scan a message before they confirm it,
	// and an attempt that ends during the scan causes a duplicate.
	sendTimeout = 2 * time.Minute
	// testTimeout replaces sendTimeout for a message that is only a test, because a user waits for its result.
	testTimeout = notifypb.TestWait - 5*time.Second
	// takeoverPause is how long after the start of an attempt another leader may repeat it. An attempt ends with its
	// leader's term.
	takeoverPause = 11 * time.Second
	// The pause after a failure doubles from minRetry to maxRetry. A target may ask for a longer pause, up to
	// maxRetryAfter.
	minRetry      = 10 * time.Second
	maxRetry      = 15 * time.Minute
	maxRetryAfter = time.Hour
	// maxRejections is the number of failures after which a rejected message makes way for the next message.
	maxRejections = 5
	// maxCopies is how often a leader sends a message that the target takes but does not confirm.
	maxCopies = 3
	// maxDeferrals is the number of failures after which a mail no longer waits for recipients that are
	// temporarily refused.
	maxDeferrals = 3
	// applyPause is the pause after a command that has failed.
	applyPause = time.Second
)

// deliver starts a goroutine for each delivery that is due, so that none waits for another.
func (n Notifier) deliver(ctx context.Context, term leader.Term) error {
	var attempts task.WaitGroup
	defer attempts.Wait()
	running := map[string]chan struct{}{} // by the key of a delivery; closed when its attempt has ended
	unconfirmed := map[string]*copies{}   // by target ID
	for ctx.Err() == nil {
		watch := state.NewWatchSet()
		// Ended attempts are removed before the state is read, so that the state has their results.
		for id, done := range running {
			select {
			case <-done:
				delete(running, id)
			default:
				watch.Also(done)
			}
		}
		tx := n.Store.Read().Watch(watch)
		timeout := state.NoTimeout
		for _, d := range n.deliveries(tx, term, unconfirmed) {
			if running[d.key] != nil {
				continue
			}
			if left := d.at.Sub(n.Now()); left > 0 {
				timeout = min(timeout, left)
				continue
			}
			done := make(chan struct{})
			running[d.key] = done
			watch.Also(done)
			attempts.Go(func() {
				defer close(done)
				d.attempt(ctx)
			})
		}
		watch.WaitTimeout(ctx, timeout)
	}
	return ctx.Err()
}

// delivery is the next attempt to reach a target or the Git host of a project.
type delivery struct {
	key     string // tells the outboxes apart
	at      time.Time
	attempt func(context.Context)
}

// deliveries returns one delivery for each outbox in which something waits. It keeps unconfirmed up to date.
func (n Notifier) deliveries(tx *state.Tx, term leader.Term, unconfirmed map[string]*copies) (all []delivery) {
	maps.DeleteFunc(unconfirmed, func(id string, _ *copies) bool { return tx.NotifyTarget(id) == nil })
	for _, target := range tx.NotifyTargets() {
		if at, waits := due(target.GetOutbox()); waits {
			sent := cmp.Or(unconfirmed[target.GetId()], &copies{})
			unconfirmed[target.GetId()] = sent
			attempt := func(ctx context.Context) { n.attempt(ctx, term, target, sent) }
			all = append(all, delivery{"target/" + target.GetId(), at, attempt})
		}
	}
	for _, box := range tx.HostOutboxes() {
		if at, waits := postsDue(box); waits {
			attempt := func(ctx context.Context) { n.attemptPost(ctx, term, box.GetProject()) }
			all = append(all, delivery{"host/" + box.GetProject(), at, attempt})
		}
	}
	return all
}

// due returns the time of the next attempt, and whether anything waits to be sent.
func due(box *notifypb.Outbox) (at time.Time, waits bool) {
	switch {
	case box.GetInFlight(): // An earlier leader has begun an attempt.
		return box.GetRetryAt().AsTime(), true
	case box.Testing():
		return box.GetAttemptedAt().AsTime().Add(testPause), true
	case box.GetMessage() != nil:
		return box.GetRetryAt().AsTime(), true
	}
	gathered := box.GetQueuedAt().AsTime().Add(gather)
	// Each message moves PacedUntil on by pace. It may be ahead of now by as much as the rest of a burst.
	allowed := box.GetPacedUntil().AsTime().Add(-(burst - 1) * pace)
	return later(gathered, allowed), len(box.GetQueue()) > 0
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// copies counts the unconfirmed attempts to send a target's latest message. Each of the attempts may have arrived.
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
// the message, or if the result was not recorded.
func (n Notifier) attempt(ctx context.Context, term leader.Term, t *notifypb.Target, unconfirmed *copies) {
	now := n.Now()
	pacedUntil := t.GetOutbox().GetPacedUntil()
	if !t.GetOutbox().Testing() {
		pacedUntil = timestamppb.New(later(pacedUntil.AsTime(), now).Add(pace))
	}
	begin := &commandpb.NotifyAttempt{
		Id:         t.GetId(),
		MessageId:  ids.New(),
		RetryAt:    timestamppb.New(now.Add(takeoverPause)),
		PacedUntil: pacedUntil,
	}
	if err := apply(ctx, term, &commandpb.Command_NotifyAttempt{NotifyAttempt: begin}); err != nil {
		_ = task.Sleep(ctx, applyPause)
		return
	}
	t = n.Store.Read().NotifyTarget(t.GetId())
	if t.GetOutbox().GetMessage() == nil {
		return // The target was removed or disabled.
	}
	report := &commandpb.NotifyReport{Id: t.GetId(), MessageId: t.GetOutbox().GetMessage().GetId()}
	err := n.send(ctx, t)
	sendErr, _ := errors.AsType[*send.Error](err)
	switch {
	case ctx.Err() != nil:
		return
	case sendErr != nil && sendErr.Partial:
		// A report that gives up without RetryAt says that the message has arrived.
		report.Error = err.Error()
		report.GiveUp = true
		n.Logger.Warn("a notification has not reached all recipients",
			"target", t.GetName(), "project", t.GetProject(), "error", err)
	case err != nil:
		failures := t.GetStatus().GetFailures()
		retry := retryPause(failures, maxRetry)
		if sendErr != nil {
			retry = max(retry, min(sendErr.RetryAfter, maxRetryAfter))
			report.GiveUp = sendErr.Rejected && failures+1 >= maxRejections
			if sendErr.Unconfirmed {
				report.GiveUp = unconfirmed.add(report.GetMessageId()) >= maxCopies
			}
		}
		report.Error = err.Error()
		report.RetryAt = timestamppb.New(n.Now().Add(retry))
		if report.GetError() != t.GetStatus().GetError() {
			n.Logger.Warn("cannot send a notification", "target", t.GetName(), "project", t.GetProject(), "error", err)
		}
	}
	record(ctx, term, &commandpb.Command_NotifyReport{NotifyReport: report})
}

// retryPause returns the pause after a failure that follows a number of others.
func retryPause(failures uint32, limit time.Duration) time.Duration {
	return min(minRetry<<min(failures, 10), limit)
}

// record applies the report of an attempt, and tries that until ctx ends.
func record(ctx context.Context, term leader.Term, report commandpb.Kind) {
	for {
		err := apply(ctx, term, report)
		if err == nil || ctx.Err() != nil {
			return
		}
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
	if isOnlyTest(t.GetOutbox().GetMessage()) {
		timeout = testTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.Send(ctx, to, t.GetOutbox().GetMessage())
}

// waitsForAll reports whether a target's message is held back while a recipient is temporarily refused. The state
// does not say which recipients have a message, so the message goes out only once, to all recipients who are
// accepted at that time. A message that is only a test has no later attempt to wait for.
func waitsForAll(t *notifypb.Target) bool {
	return t.GetStatus().GetFailures() < maxDeferrals && !isOnlyTest(t.GetOutbox().GetMessage())
}

// isOnlyTest reports whether all events of a message are tests.
func isOnlyTest(m *notifypb.Message) bool {
	return !slices.ContainsFunc(m.GetEvents(), func(e *notifypb.Event) bool { return !e.IsTest() })
}
