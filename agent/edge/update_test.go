package edge

import (
	"io"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/nodepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func (c *cluster) awaitWaiting(n int32) {
	c.t.Helper()
	wait.For(c.t, limit, "requests that wait", func() bool { return c.app().waiting.Load() == n })
}

// drainHeld drains the held workspace, which must cut off no request.
func (c *cluster) drainHeld() {
	epoch, index := c.Store.Index()
	left, err := c.edge.DrainRequests(c.t.Context(), &nodepb.DrainRequest{Held: web, Epoch: epoch, Index: index})
	if left > 0 || err != nil {
		c.t.Errorf("%d requests are left: %v", left, err)
	}
}

func TestHeldRequestsGoToTheVersionThatServesAfterward(t *testing.T) {
	for serving, want := range map[string]string{"d1": "200 web", "d2": "200 new"} {
		c := behindProxy(t, nil)
		c.answers("200 web", "web.localhost", "/")
		_, end := c.BeginUpdate("shop", "default")
		var visitors sync.WaitGroup
		visitors.Go(func() { c.answers(want, "web.localhost", "/") })
		c.awaitWaiting(1)
		c.deploy("d2", nil)
		c.start("i2", "d2", says("new"))
		c.release("d2")
		visitors.Go(func() { c.answers(want, "web.localhost", "/") })
		c.awaitWaiting(2)
		c.release(serving)
		end()
		visitors.Wait()
	}
}

func TestAllURLsOfALongHoldShowTheMaintenancePage(t *testing.T) {
	c := behindProxy(t, func(cfg *Config) { cfg.Wait = 20 * time.Millisecond })
	c.domain("shop.test")
	c.withBackOffice("shop.test", "/office")
	c.rules(web, &hostnamepb.Rules{MaintenancePage: "back soon", ErrorPage: "broken", Allow: []string{"127.0.0.0/8"}}, "")
	c.BeginUpdate("shop", "staging")
	c.answers("200 web", "shop.test", "/")
	c.BeginUpdate("shop", "default")
	for _, host := range []string{"shop.test", "web.localhost", "web--v1.localhost"} {
		if header := c.answers("503 back soon", host, "/"); header.Get("Retry-After") == "" {
			t.Errorf("%s does not say when to try again", host)
		}
	}
	c.answers("503 shop.test/office is down for maintenance", "shop.test", "/office")
	c.answers("403", "shop.test", "/", "X-Forwarded-For: 192.0.2.1")
}

func TestTheRulesOfARevertedVersionAdmitNobody(t *testing.T) {
	c := behindProxy(t, nil)
	c.rules(web, &hostnamepb.Rules{Allow: []string{"10.0.0.0/8"}}, "")
	_, end := c.BeginUpdate("shop", "default")
	c.rules(web, &hostnamepb.Rules{Allow: []string{"127.0.0.0/8"}}, "")
	var visitor sync.WaitGroup
	visitor.Go(func() { c.answers("403", "web.localhost", "/") })
	c.awaitWaiting(1)
	end()
	visitor.Wait()
}

func TestAnUpdateWaitsForRequestsAndEndsStreams(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	arrived, finish := make(chan struct{}), make(chan struct{})
	c.start("i1", "d1", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/events" {
			w.Header().Set("Content-Type", "text/event-stream")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		}
		close(arrived)
		<-finish
		says("saved")(w, r)
	})
	c.release("d1")
	events, err := c.client().Get("http://web.localhost/events")
	must.NoError(t, err)
	defer events.Body.Close()
	var visitor sync.WaitGroup
	visitor.Go(func() { c.answers("200 saved", "web.localhost", "/slow") })
	<-arrived
	c.BeginUpdate("shop", "default")
	time.AfterFunc(streamGrace*3/2, func() { close(finish) })
	c.drainHeld()
	visitor.Wait()
	if _, err := io.ReadAll(events.Body); err != io.ErrUnexpectedEOF {
		t.Errorf("the stream has ended with %v", err)
	}
}

func TestAnUpdateEndsConnectionsAndHoldsNewOnes(t *testing.T) {
	c := newPortCluster(t, nil)
	c.serve(&deploymentpb.PortSpec{})
	early := c.call()
	early.hears("i1")
	_, end := c.BeginUpdate("shop", "default")
	late := c.call()
	c.drainHeld()
	early.fails(syscall.ECONNRESET)
	late.hearsNothing()
	end()
	late.hears("i1")
}
