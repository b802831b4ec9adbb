package edge

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/wait"
)

// countedActivity counts the calls of an edge.
type countedActivity struct{ begun, ended, woken atomic.Int32 }

func (a *countedActivity) Begin(string)     { a.begun.Add(1) }
func (a *countedActivity) End(string)       { a.ended.Add(1) }
func (a *countedActivity) Wake(string)      { a.woken.Add(1) }
func (a *countedActivity) QuorumLost() bool { return false }

func TestOnlyAdmittedRequestsAtAppsThatSleepCountAsUse(t *testing.T) {
	var activity countedActivity
	c := newCluster(t, func(cfg *Config) { cfg.Activity = &activity })
	c.deploy("d1", nil)
	c.start("i1", "d1", says("hello"))
	c.release("d1")
	isNoUse := func(want int) {
		t.Helper()
		if status, _ := c.get("http://web.localhost/"); status != want || activity.begun.Load()+activity.woken.Load() > 0 {
			t.Fatalf("the status is %d after %d uses, want %d and none", status, activity.begun.Load(), want)
		}
	}
	isNoUse(http.StatusOK)
	c.PutToSleep("d1")
	c.Do(&commandpb.Command_MaintenanceSet{MaintenanceSet: &commandpb.MaintenanceSet{App: web, RetryAfter: durationpb.New(time.Hour)}})
	isNoUse(http.StatusServiceUnavailable)
	c.rules(web, &hostnamepb.Rules{Allow: []string{"10.0.0.0/8"}}, "")
	isNoUse(http.StatusForbidden)
}

func TestAConnectionWakesItsAppAndWaitsUntilTheInstanceKnows(t *testing.T) {
	var activity countedActivity
	c := newPortCluster(t, func(cfg *Config) { cfg.Activity = &activity })
	c.serve(&deploymentpb.PortSpec{})
	instance := &deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1, CanSleep: true}
	c.attach(instance)
	instance.EndedNap = c.PutToSleep("d1")

	client := c.call()
	wait.For(t, limit, "a call to wake", func() bool { return activity.woken.Load() > 0 })
	c.Wake("d1")
	client.hearsNothing() // The instance looks ready, but the order to sleep is still on its way.
	c.attach(instance)
	client.hears("i1")
	if activity.begun.Load() != 1 || activity.ended.Load() != 0 {
		t.Error("the open connection does not count as one use")
	}
	client.finish("")
	wait.For(t, limit, "the end of the use", func() bool { return activity.ended.Load() == 1 })
}
