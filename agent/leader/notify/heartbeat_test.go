package notify

import (
	"context"
	"strings"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
	"waypoint/test/must"
)

func TestAHeartbeatStopsWhileASiteIsDown(t *testing.T) {
	simulate(t, func(w *world) {
		sealed, err := w.Keyring.Seal([]byte("heartbeat+https://monitor/ping"), state.TargetAAD("beat"), "")
		must.NoError(t, err)
		target := &notifypb.Target{Id: "beat", Service: notifypb.ServiceHeartbeat, SealedUrl: sealed}
		w.Do(&commandpb.Command_NotifyAdd{NotifyAdd: &commandpb.NotifyAdd{Target: target}})
		requests := 0
		w.with(func() {
			w.answer = func(context.Context, string) error {
				w.with(func() { requests++ })
				return nil
			}
		})
		wantRequests := func(want int) {
			t.Helper()
			w.after(3 * time.Minute) // A change takes effect meanwhile.
			w.with(func() { requests = 0 })
			w.after(10 * time.Minute)
			w.with(func() {
				if requests != want {
					t.Errorf("the monitor has got %d requests in ten minutes, want %d", requests, want)
				}
			})
		}
		w.serve("web")
		wantRequests(10)
		w.with(func() { w.lost = "n3" })
		wantRequests(10)
		w.instance("web", unready)
		wantRequests(0)
		if problem := w.Store.Read().NotifyTarget("beat").Problem(); !strings.Contains(problem, "shop/web") {
			t.Errorf("the target's problem is %q", problem)
		}
		w.instance("web", ready)
		wantRequests(10)
	})
}

func TestALastingProblemIsRepeatedEveryWeek(t *testing.T) {
	simulate(t, func(w *world) {
		w.addTarget("good")
		w.with(func() { w.vitals = &nodepb.Vitals{ClockOffset: int64(time.Hour)} })
		const title = "The clock of server n2 is 1h ahead of the cluster's time"
		first := w.hears(2*slowGrace, title)[0]
		for range 2 {
			w.skip(6 * day)
			w.hears(time.Minute)
			w.skip(day)
			if e := w.hears(time.Minute, title)[0]; !e.GetReminder() || !e.GetSince().AsTime().Equal(first.GetSince().AsTime()) {
				t.Errorf("the reminder is %v", e)
			}
		}
	})
}

// skip lets time pass without a leader, which is quicker.
func (w *world) skip(d time.Duration) {
	w.stop()
	w.after(d)
	w.elect()
}
