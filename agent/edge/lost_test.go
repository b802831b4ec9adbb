package edge

import (
	"net/http"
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
