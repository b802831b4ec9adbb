package copies

import (
	"os"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// A fill makes the volume equal to the plain one, so it would undo what an app writes meanwhile.
func TestAFillNeverRunsBesideAnApp(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.volume.Fill = &copiespb.Fill{Source: "plain", Pass: 1}
	c.fills = make(chan struct{})
	c.switchOn()
	a := c.machine("a")
	stepFill := func() {
		t.Helper()
		select {
		case c.fills <- struct{}{}:
		case <-time.After(wait.Scaled(patience)):
			t.Fatal("no fill runs")
		}
	}
	hasFilled := func(v *copiespb.Volume) bool { return v.Holder("a").GetHolding().GetFilledPass() == 1 }
	stepFill()
	stepFill()
	c.await("the first pass", hasFilled)

	// The job may end the fill at any moment now, and then delete the plain volume.
	a.off()
	version := c.state().GetConfirmersVersion()
	a.on()
	c.await("the writer's return", func(v *copiespb.Volume) bool { return v.GetConfirmersVersion() > version })
	select {
	case c.fills <- struct{}{}:
		t.Fatal("the writer repeats a pass that it has reported")
	default:
	}

	// The cluster ends a fill during a pass if a report of an earlier process arrives late.
	c.do(func(handover.World) { c.volume.Fill.Pass++ })
	stepFill()
	c.do(func(handover.World) { c.volume.Fill = nil })
	must.NoError(t, task.Sleep(t.Context(), 300*time.Millisecond))
	if _, err := os.Stat(a.path("")); err == nil {
		t.Fatal("apps can start while the volume is filled")
	}
	stepFill()
	c.awaitWriter("a", "b", "c")
	wantFiles(t, a.path(""), "plain")
}
