package edge

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/deploymentpb"
)

// TestRequestsDoNotWaitForLostMachines has an instance on a machine that has lost its power. Only the
// request that finds that waits; later tries to reach it delay nobody.
func TestRequestsDoNotWaitForLostMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := simulate(t, simulatedApp{idle: time.Hour})
		c.reachable("i2", lost)
		c.attach(&deploymentpb.Instance{Id: "i2", DeploymentId: "d1", ChildPid: 1})
		delayed := 0
		for range 200 {
			begin := time.Now()
			if code := c.post(); code != http.StatusOK {
				t.Fatalf("status %d", code)
			}
			if time.Since(begin) > 0 {
				delayed++
			}
			<-time.After(100 * time.Millisecond)
		}
		if delayed != 1 || len(c.tries) < 3 {
			t.Errorf("%d requests have waited for %d tries", delayed, len(c.tries))
		}
		<-time.After(time.Minute) // for the last try to end
	})
}

func TestARequestStopsWaitingForAMachineOnceThatIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isLost atomic.Bool
		b := &backend{failures: 2}
		began := time.Now()
		ctx, cancel := b.dialContext(t.Context(), isLost.Load)
		defer cancel()

		<-time.After(3 * time.Second)
		if ctx.Err() != nil {
			t.Fatal("the third try to connect has ended within 3 s, want 8 s for it")
		}
		isLost.Store(true)
		<-ctx.Done()
		if took := time.Since(began); took > 3*time.Second+dialCheckInterval {
			t.Errorf("the try has ended after %s, want at most %s after the loss", took, dialCheckInterval)
		}
	})
}
