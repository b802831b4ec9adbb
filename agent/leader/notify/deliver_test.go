package notify

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"waypoint/agent/leader/notify/send"
	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/internal/task"
)

func TestWithoutTargetsNothingIsDone(t *testing.T) {
	simulate(t, func(w *world) {
		w.addTarget("good")
		w.after(time.Minute)
		w.Do(&commandpb.Command_NotifyRemove{NotifyRemove: &commandpb.NotifyRemove{Id: "good"}})
		w.after(time.Minute)
		w.with(func() { w.asked, w.lost = 0, "n2" })
		_, before := w.Store.Index()
		w.after(day)
		if _, after := w.Store.Index(); after != before || w.asked > 0 {
			t.Errorf("%d writes and %d looks at the servers", after-before, w.asked)
		}
	})
}

func TestAMessageArrivesOnceWheneverTheLeaderChanges(t *testing.T) {
	for at := time.Duration(0); at < 20*time.Second; at += 2500 * time.Millisecond {
		simulate(t, func(w *world) {
			w.serve("web")
			w.addTarget("good")
			w.up("broken")
			got := w.after(at)
			w.elect()
			if got = append(got, w.after(10*time.Minute)...); len(got) != 1 {
				t.Errorf("with an election after %s: %v", at, got)
			}
		})
	}
}

func TestAMessageWhoseResultIsLostIsRepeatedWithItsID(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.with(func() { w.answer = func(ctx context.Context, _ string) error { <-ctx.Done(); return ctx.Err() } })
		w.addTarget("good")
		w.up("broken")
		first := w.after(16 * time.Second)
		w.with(func() { w.answer = nil })
		w.elect()
		w.hears(time.Second) // the old leader may still be sending
		if second := w.after(time.Hour); len(first) != 1 || len(second) != 1 || first[0].GetId() != second[0].GetId() {
			t.Errorf("first %v, then %v", first, second)
		}
	})
}

func TestARejectedMessageMakesWayAndRetryAfterHolds(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.with(func() {
			w.answer = func(context.Context, string) error {
				return &send.Error{Reason: "400", Rejected: true, RetryAfter: 30 * time.Minute}
			}
		})
		w.addTarget("good")
		w.up("broken")
		if early, late := len(w.after(time.Hour)), len(w.after(3*time.Hour)); early != 2 || early+late != maxRejections {
			t.Errorf("%d and %d attempts", early, late)
		}
		w.with(func() { w.answer = nil })
		w.up("")
		if got := w.after(time.Minute); len(got) != 1 || got[0].GetDropped() != 1 {
			t.Errorf("got %v", got)
		}
	})
}

func TestASlowTargetGetsOneCopy(t *testing.T) {
	for _, delay := range []time.Duration{12 * time.Second, 100 * time.Second} {
		simulate(t, func(w *world) {
			w.serve("web")
			w.with(func() {
				w.answer = func(ctx context.Context, _ string) error { _ = task.Sleep(ctx, delay); return ctx.Err() }
			})
			w.addTarget("good")
			w.up("broken")
			w.hears(time.Hour, "Deployment of shop/web failed")
		})
	}
}

func TestATargetThatNeverConfirmsGetsFewCopies(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.with(func() { w.answer = func(context.Context, string) error { return errors.New("connection refused") } })
		w.addTarget("good")
		w.up("broken")
		w.after(time.Hour) // These attempts have left no copy, so they do not count.
		w.with(func() {
			w.answer = func(context.Context, string) error { return &send.Error{Reason: "no answer", Unconfirmed: true} }
		})
		first := w.after(3 * time.Hour)
		w.up("")
		if second := w.after(3 * time.Hour); len(first) != maxCopies || len(second) != maxCopies || second[0].GetDropped() != 1 {
			t.Errorf("first %v, then %v", first, second)
		}
	})
}

func TestATestOfATargetThatHangsHasAResultInTime(t *testing.T) {
	simulate(t, func(w *world) {
		w.with(func() { w.answer = func(ctx context.Context, _ string) error { <-ctx.Done(); return ctx.Err() } })
		w.addTarget("good")
		w.Do(&commandpb.Command_NotifyTest{NotifyTest: &commandpb.NotifyTest{Id: "good", Event: &notifypb.Event{Type: notifypb.TypeTest, Title: "Test"}}})
		w.after(notifypb.TestWait - testPause)
		if target := w.Store.Read().NotifyTarget("good"); target.GetOutbox().Testing() || target.Problem() == "" {
			t.Errorf("the target is %v", target)
		}
	})
}

func refuseOne(context.Context, string) error {
	return &send.Error{Reason: "recipient 2", Partial: true}
}

func TestAMessageThatSomeRecipientsGotIsNotRepeated(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.with(func() { w.answer = refuseOne })
		w.addTarget("good")
		start := time.Now()
		for range 2 {
			w.up("broken")
			got := w.after(16 * time.Second)
			w.elect()
			if again := w.after(time.Hour); len(got) != 1 || got[0].GetDropped() != 0 || len(again) > 0 {
				t.Errorf("first %v, then %v", got, again)
			}
		}
		status := w.Store.Read().NotifyTarget("good").GetStatus()
		if since := status.GetFailingSince().AsTime().Sub(start); status.GetError() != "recipient 2" || status.GetDeliveredAt() == nil || since.Abs() > time.Minute {
			t.Errorf("the status is %v", status)
		}
		w.with(func() { w.answer = nil })
		w.up("")
		if got, target := w.after(time.Minute), w.Store.Read().NotifyTarget("good"); len(got) != 1 || target.Problem() != "" {
			t.Errorf("got %v, and the target is %v", got, target)
		}
	})
}

func TestAMessageWaitsBrieflyForADeferredRecipient(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.with(func() { w.deferred, w.answer = true, refuseOne })
		w.addTarget("good")
		for range 2 {
			w.up("broken")
			if early, due, late := len(w.after(75*time.Second)), len(w.after(15*time.Second)), len(w.after(time.Hour)); early != 0 || due != 1 || late != 0 {
				t.Errorf("%d, %d and %d messages", early, due, late)
			}
		}
		w.Do(&commandpb.Command_NotifyTest{NotifyTest: &commandpb.NotifyTest{Id: "good", Event: &notifypb.Event{Type: notifypb.TypeTest, Title: "Test"}}})
		w.hears(time.Millisecond, "Test")
		if target := w.Store.Read().NotifyTarget("good"); target.GetOutbox().Testing() || target.Problem() != "recipient 2" {
			t.Errorf("after a test it is %v", target)
		}
	})
}

func TestATestIsSentAtOnceAndNotAgain(t *testing.T) {
	simulate(t, func(w *world) {
		w.with(func() { w.answer = func(context.Context, string) error { return errors.New("no") } })
		w.addTarget("good")
		w.Do(&commandpb.Command_NotifyTest{NotifyTest: &commandpb.NotifyTest{Id: "good", Event: &notifypb.Event{Type: notifypb.TypeTest, Title: "Test"}}})
		w.hears(time.Millisecond, "Test")
		w.hears(time.Hour)
	})
}

func TestAStormIsFewMessages(t *testing.T) {
	simulate(t, func(w *world) {
		for i := range 50 {
			w.serve(fmt.Sprint("app", i))
		}
		w.addTarget("good")
		w.with(func() { w.lost = "n2" })
		for i := range 50 {
			w.instance(fmt.Sprint("app", i), unready)
			w.after(time.Second / 2)
		}
		got, events := w.after(10*time.Minute), 0
		for _, m := range got {
			events += len(m.GetEvents())
		}
		if len(got) > 3 || events != 52 {
			t.Errorf("%d messages with %d events", len(got), events)
		}
	})
}

func TestFailuresWithoutEndArePaced(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.addTarget("good")
		messages := 0
		for range 60 {
			w.up("broken")
			messages += len(w.after(30 * time.Second))
		}
		if messages != burst+5 {
			t.Errorf("%d messages in half an hour", messages)
		}
	})
}
