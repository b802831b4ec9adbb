package notify

import (
	"testing"
	"time"

	"waypoint/api/deploymentpb"
)

func TestSleepIsNotToldButAFailureToWakeIs(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.addTarget("good")
		sleepFor := func(d time.Duration) {
			w.PutToSleep("web")
			w.instance("web", func(i *deploymentpb.Instance) { i.Sleeps++; i.Phase = deploymentpb.Phase_PHASE_ASLEEP })
			w.hears(d)
			w.Wake("web")
		}
		for range 2 * manyRestarts {
			sleepFor(time.Minute)
			w.instance("web", func(i *deploymentpb.Instance) { i.ChildStarts++; i.ChildPid = 7 })
			w.hears(time.Minute)
		}
		sleepFor(time.Hour)
		w.instance("web", unready)
		w.hears(soon, "shop/web is down")
	})
}
