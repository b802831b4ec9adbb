package edge

import (
	"net/http"
	"strings"
	"testing"
	"time"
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
