package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/rpc/diagnosis/inventory"
)

// ordinary returns a healthy cluster that also has a worker with one replica on c, and a wiki with copies on a.
func ordinary() *inventory.Cluster {
	c := healthy("a", "b", "c")
	onC := []inventory.Instance{{ID: "worker-c", Machine: "c", Serves: true}}
	c.Apps = append(c.Apps, inventory.App{Ref: ref("worker"), Deployment: "w1", Replicas: 1, Instances: onC})
	withCopies(func(app *inventory.App, _ *copiespb.Volume) { app.Standbys = []string{"b", "c"} })(c)
	return c
}

// pauses returns words such as "a failover 15s" for each pause. The whole cluster is called "*".
func pauses(result *machinepb.CheckResponse) string {
	var found []string
	general := &machinepb.Check{Machine: "*", Findings: result.GetFindings()}
	for _, check := range append(slices.Clone(result.GetMachines()), general) {
		for _, f := range check.GetFindings() {
			if f.Pause() > 0 {
				found = append(found, fmt.Sprint(check.GetMachine(), " ", f.GetKind(), " ", f.Pause()))
			}
		}
	}
	return strings.Join(found, ", ")
}

func TestOnlyWhatComesBackByItselfIsAPause(t *testing.T) {
	const ofData = "a takeover 45s, a failover 15s, b failover 15s"
	imageMissingOn := func(names ...string) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) {
			for _, m := range c.Machines {
				m.Runner.Services = &runnerpb.ServiceReport{Complete: true}
				if slices.Contains(names, m.Name) {
					m.Runner.Services.MissingImages = []string{"w1"}
				}
			}
		}
	}
	for _, tt := range []struct {
		name           string
		change         func(*inventory.Cluster)
		want           string
		survives, safe bool
	}{
		{name: "ordinary", change: func(*inventory.Cluster) {}, want: ofData + ", c single-replica 45s", survives: true},
		{name: "no worker", change: func(c *inventory.Cluster) { c.Apps[1].Replicas = 0 },
			want: ofData, survives: true, safe: true},
		{name: "replicas together", change: func(c *inventory.Cluster) { c.Apps[1].Replicas = 2 },
			want: ofData + ", c replicas-together 45s", survives: true},
		{name: "no entrypoint", change: func(c *inventory.Cluster) { c.Apps[1].Untracked = true },
			want: ofData + ", * single-replica 45s", survives: true},
		{name: "Redis waits for no replica", change: func(c *inventory.Cluster) { c.Databases[0].Asynchronous = true },
			want: "a takeover 45s, a failover 15s, c single-replica 45s", survives: true},
		{name: "placed", change: func(c *inventory.Cluster) { c.Apps[1].Placement = []string{"name == c"} }, want: ofData},
		{name: "placed, and no entrypoint", want: ofData, change: func(c *inventory.Cluster) {
			c.Apps[1].Placement = []string{"name == c"}
			c.Apps[1].Untracked = true
		}},
		{name: "the only image", change: imageMissingOn("a", "b"), want: ofData},
		{name: "no image", change: imageMissingOn("a", "b", "c"), want: ofData},
		{name: "no room", change: func(c *inventory.Cluster) { c.Memory = map[string]uint64{"worker-c": 5 * gibibyte} },
			want: ofData},
		{name: "no takeover", change: func(c *inventory.Cluster) { c.Apps[2].Obstacle = "no copy is up to date" },
			want: "a failover 15s, b failover 15s, c single-replica 45s"},
		{name: "no replica in sync", change: func(c *inventory.Cluster) { c.Databases[0].Members[1].Standby = false },
			want: "a takeover 45s, c single-replica 45s"},
		{name: "no quorum", change: func(c *inventory.Cluster) { switchOff(c, 1) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := ordinary()
			tt.change(c)
			result := Run(c)
			if got := pauses(result); got != tt.want {
				t.Errorf("the pauses are %q, want %q", got, tt.want)
			}
			reassures := result.GetSummary() == "Any one machine can fail safely."
			if result.GetSurvives() != tt.survives || reassures != tt.survives || result.GetSafe() != tt.safe {
				t.Errorf("survives: %v, safe: %v, %s", result.GetSurvives(), result.GetSafe(), result.GetSummary())
			}
		})
	}
}

func TestManyPausesHideNoOutage(t *testing.T) {
	c := ordinary()
	onA := []inventory.Instance{{Machine: "a", Serves: true}}
	for i := range 2 * maxFindings {
		c.Apps = slices.Insert(c.Apps, 0, inventory.App{Ref: ref(fmt.Sprint("worker", i)), Replicas: 1, Instances: onA})
	}
	c.Apps[len(c.Apps)-1].Obstacle = "no copy is up to date"
	result := Run(c)
	Conclude(result) // The command line does that with the findings that it has got.
	if result.GetSurvives() {
		t.Error("the outage of the wiki is left out")
	}
}
