package edge

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// TestIdleConnectionsAreClosedBeforeTheAppDoes sends a request that may not be repeated at the moment at which
// the app has closed its connection, and the edge cannot know that yet.
func TestIdleConnectionsAreClosedBeforeTheAppDoes(t *testing.T) {
	for _, idle := range []time.Duration{time.Second, 2 * time.Second, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := simulate(t, simulatedApp{idle: idle, roundTrip: 10 * time.Millisecond})
			for _, pause := range []time.Duration{0, time.Minute, idle / 2, idle + time.Millisecond} {
				<-time.After(pause)
				if code := c.post(); code != http.StatusOK {
					t.Errorf("the app keeps connections for %s: status %d after %s", idle, code, pause)
				}
			}
			if n := c.simulated.Load(); n != 3 {
				t.Errorf("the app keeps connections for %s: %d were made, want one to be used twice", idle, n)
			}
		})
	}
}

func TestRequestsAreNotLostWhenIdleConnectionsEnd(t *testing.T) {
	c := serving(t, says("here"))
	c.get("http://web.localhost/") // so that the edge knows the instance
	c.edge.mu.Lock()
	for _, b := range c.edge.backends {
		b.conns.keepAlive.Store(int64(time.Microsecond))
	}
	c.edge.mu.Unlock()
	for range 200 {
		if code, body := c.do(http.MethodPost, "http://web.localhost/", "x"); body != "here" {
			t.Fatalf("%d %q", code, body)
		}
	}
}
