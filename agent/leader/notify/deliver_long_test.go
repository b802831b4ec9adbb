//go:build faults

package notify

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/agent/leader/notify/send"
	"waypoint/api/commandpb"
)

func TestTargetsThatHangOrFailForADayHarmNothing(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		var attempts, writes atomic.Int32
		w.with(func() {
			w.answer = func(ctx context.Context, host string) error {
				if host == "good" {
					return nil
				}
				if attempts.Add(1); host == "hangs" {
					<-ctx.Done()
				}
				return &send.Error{Reason: "status 500"}
			}
		})
		for _, host := range []string{"fails", "hangs", "good"} {
			w.addTarget(host)
		}
		w.OnApply(func(c *commandpb.Command) error {
			if c.GetNotifyAttempt() != nil || c.GetNotifyReport() != nil {
				writes.Add(1)
			}
			return nil
		})
		for range 24 {
			if w.up("broken"); len(w.after(16*time.Second)) != 1 {
				t.Fatal("the good target waits")
			}
			w.after(time.Hour)
		}
		box := w.Store.Read().NotifyTarget("hangs").GetOutbox()
		if attempts.Load() > 220 || writes.Load() > 500 || len(box.GetQueue()) != 1 || box.GetQueue()[0].GetRepeats() != 22 {
			t.Errorf("%d attempts and %d writes, and there waits %v", attempts.Load(), writes.Load(), box)
		}
		w.with(func() { w.answer = nil })
		w.after(maxRetry + time.Minute)
		for _, target := range w.Store.Read().NotifyTargets() {
			if _, waits := due(target.GetOutbox()); waits || target.Problem() != "" {
				t.Errorf("afterwards it is %v", target)
			}
		}
	})
}
