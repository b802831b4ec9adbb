package edge

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/internal/wait"
)

// TestBurstsAreAnswered sends 1,000 requests at once. If each began to make a connection of its own, most would take
// longer than an instance has until it seems to be gone. One of the instances is.
func TestBurstsAreAnswered(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.slow = 10 * time.Millisecond
	c.deploy("d1", nil)
	for _, id := range []string{"i1", "i2"} {
		c.start(id, "d1", func(http.ResponseWriter, *http.Request) { <-time.After(500 * time.Millisecond) })
	}
	c.start("i3", "d1", says("never"))
	c.reachable("i3", lost)
	c.release("d1")
	got := c.program("h2load", "--clients=5", "--max-concurrent-streams=200", "--requests=1000", "--connect-to="+c.addr, "http://web.localhost/")
	if !strings.Contains(got, "1000 2xx") {
		t.Error(got)
	}
	if n := c.givenUp.Load(); n != 0 {
		t.Errorf("%d connections were given up", n)
	}
}

// TestHeldRequestsLeaveNoIdleConnections is for apps with a worker for each connection. Each idle connection would keep
// a worker from the requests that wait in the app's backlog.
func TestHeldRequestsLeaveNoIdleConnections(t *testing.T) {
	const held = 20
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.release("d1")
	answers := make(chan string, held)
	for range held {
		go func() { _, body := c.do(http.MethodPost, "http://web.localhost/", "note"); answers <- body }()
	}
	wait.For(t, limit, "the requests to wait", func() bool { return c.app().waiting.Load() == held })

	// The app answers only when each request has a connection of its own.
	var arrived sync.WaitGroup
	arrived.Add(held)
	c.start("i1", "d1", func(w http.ResponseWriter, _ *http.Request) {
		arrived.Done()
		arrived.Wait()
		_, _ = io.WriteString(w, "saved") // The client reports a failure.
	})
	for range held {
		if got := <-answers; got != "saved" {
			t.Errorf("the answer is %q, want saved", got)
		}
	}

	c.edge.mu.RLock()
	defer c.edge.mu.RUnlock()
	if len(c.edge.backends) != 1 {
		t.Fatalf("the edge has %d backends, want 1", len(c.edge.backends))
	}
	for _, b := range c.edge.backends {
		if conn, _ := b.conns.take(); conn != nil {
			conn.Close()
			t.Error("a connection of the held requests is idle, want all closed")
		}
	}
}
