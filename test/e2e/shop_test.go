package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestNoRequestFails changes what runs of the shop while it is used, and then kills each node.
func TestNoRequestFails(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := startCluster(t, 3)
	deployExample(t, c, "shop")
	for _, step := range []struct {
		command   string
		version   uint64 // that serves afterwards
		instances uint32
	}{
		{"up -app=web", 2, 3},
		{"rollback -app=web", 1, 3},
		{"scale web=5", 1, 5},
		{"scale web=2", 1, 2},
		{"restart -app=web", 1, 2},
	} {
		duringRequests(t, step.command, c.Nodes, func() { mustRun(t, c, ctx, strings.Fields(step.command)...) })
		checkServing(t, c, step.version, step.instances)
	}
	duringRequests(t, "a version that cannot start", c.Nodes, func() {
		failsToDeploy(t, c, "with exit code 1", "cannot connect to the database", "v1 still serves")
	})
	checkServing(t, c, 1, 2)
	duringRequests(t, "the next version", c.Nodes, func() { mustRun(t, c, ctx, "up", "-app=web") })
	checkServing(t, c, 4, 3)

	for i, lost := range c.Nodes { // some instances are attached to it
		duringRequests(t, "kill "+lost.Name, []*harness.Node{c.Nodes[(i+1)%3], c.Nodes[(i+2)%3]}, lost.Kill)
		must.NoError(t, lost.Restart(ctx))
	}
}

// duringRequests calls change while a client uses the shop through the nodes. No request may fail.
func duringRequests(t *testing.T, what string, nodes []*harness.Node, change func()) {
	t.Helper()
	load := harness.StartWriter(t.Context(), func(ctx context.Context, n int) error {
		return pageHas(ctx, nodes[n%len(nodes)], "Corner Shop")
	})
	defer load.Stop()
	must.NoError(t, load.Await(t.Context(), 30, time.Minute))
	change()
	must.NoError(t, load.Await(t.Context(), 300, time.Minute))
	load.Stop()
	if _, failed, err := load.Result(); failed > 0 {
		t.Errorf("%s: %d requests failed, the last one with: %v", what, failed, err)
	}
}

func checkServing(t *testing.T, c *harness.Cluster, version uint64, instances uint32) {
	t.Helper()
	var status deploymentpb.StatusResponse
	must.NoError(t, c.Query(t.Context(), &status, "status", "-app=web"))
	app := status.GetApps()[0]
	if app.GetReleased().GetSequence() != version || app.GetDeployment().GetInstances() != instances || !app.GetHealthy() {
		t.Errorf("v%d: %s, want %d instances of v%d", app.GetReleased().GetSequence(), app.GetSummary(), instances, version)
	}
}
