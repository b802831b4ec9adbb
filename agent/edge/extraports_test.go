package edge

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/nodepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func withExtraPorts() *deploymentpb.Service {
	return &deploymentpb.Service{Port: 80, ExtraPorts: []uint32{81, 82}}
}

// releaseConsole releases d2, whose instance i2 answers on port 81 with the handler. Its port 82 is closed.
func (c *cluster) releaseConsole(handler http.HandlerFunc) {
	c.deploy("d2", withExtraPorts())
	c.start("i2", "d2", says("main"))
	console := httptest.NewServer(handler)
	c.t.Cleanup(console.Close)
	c.reachable("i2:81", console.Listener.Addr().String())
	c.release("d2")
}

func TestEachNameLeadsToItsOwnDeclaredPort(t *testing.T) {
	c := behindProxy(t, func(cfg *Config) { cfg.Wait = 20 * time.Millisecond })
	c.releaseConsole(says("console"))
	c.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: "console.test", App: web, Port: 81}}})
	c.Do(&commandpb.Command_PathAdd{PathAdd: &commandpb.PathAdd{Host: "web.localhost", Path: "/ui", App: web, Port: 81}})
	c.Do(&commandpb.Command_PathAdd{PathAdd: &commandpb.PathAdd{Host: "console.test", Path: "/api", App: web}})
	for range 2 { // The second round finds idle connections, and a port that has failed.
		c.answers("200 main", "web.localhost", "/")
		c.answers("200 console", "web-81.localhost", "/")
		c.answers("200 console", "console.test", "/")
		c.answers("200 main", "console.test", "/api")
		c.answers("200 console", "web.localhost", "/ui")
		c.answers("503", "web-82.localhost", "/")
	}
	c.answers("404", "web-83.localhost", "/")
	c.release("d1")
	c.answers("404", "web-81.localhost", "/")
	c.answers("404", "console.test", "/")
	c.answers("404", "web.localhost", "/ui")
	c.answers("200 console", "web-81--v2.localhost", "/")
}

func TestExtraPortsAreHeldAndDrained(t *testing.T) {
	c := behindProxy(t, nil)
	c.releaseConsole(func(w http.ResponseWriter, r *http.Request) {
		if n := c.edge.requests(&nodepb.DrainRequest{InstanceId: "i2"}); n != 1 {
			t.Errorf("a drain would wait for %d requests", n)
		}
	})
	_, end := c.BeginUpdate("shop", "default")
	var visitor sync.WaitGroup
	visitor.Go(func() { c.answers("200", "web-81.localhost", "/") })
	c.awaitWaiting(1)
	end()
	visitor.Wait()
	c.edge.markStopping("i2")
	if c.edge.route("web-81.localhost").choose(time.Now(), nil) != nil {
		t.Error("a stopping instance gets requests")
	}
}

func TestARequestForAnExtraPortWakesItsApp(t *testing.T) {
	var activity countedActivity
	c := behindProxy(t, func(cfg *Config) { cfg.Activity = &activity })
	c.releaseConsole(says("console"))
	instance := &deploymentpb.Instance{Id: "i2", DeploymentId: "d2", ChildPid: 1, CanSleep: true}
	c.attach(instance)
	instance.EndedNap = c.PutToSleep("d2")
	var visitor sync.WaitGroup
	visitor.Go(func() { c.answers("200 console", "web-81.localhost", "/") })
	wait.For(t, limit, "a call to wake", func() bool { return activity.woken.Load() > 0 })
	c.Wake("d2")
	c.attach(instance)
	visitor.Wait()
}

func TestAnswersOfExtraPortsWaitForCopies(t *testing.T) {
	inBubble(t, says("saved"), func(t *testing.T, b *bubble) {
		b.deploy("d2", withExtraPorts())
		b.attach(&deploymentpb.Instance{Id: "i2", DeploymentId: "d2", ChildPid: 1, Machine: "a"})
		b.release("d2")
		b.putVolume("data", nil)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://web-81.localhost/", nil)
		must.NoError(t, err)
		v := b.do(request)
		b.has(v, nothing)
		b.asked("data 1 on a") <- nil
		b.has(v, saved)
	})
}
