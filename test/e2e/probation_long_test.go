//go:build faults

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/version"
)

// TestFiveServersGoBackAndForth takes servers that were set up by hand from the previous release to this build and back,
// three times. In each direction, all of them are killed at once halfway.
func TestFiveServersGoBackAndForth(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	t.Cleanup(cancel)
	built, err := exec.CommandContext(ctx, "../../scripts/build-released", version.Build().GetPrevious()).Output()
	must.NoError(t, err)
	previous := strings.TrimSpace(string(built))

	c := startCluster(t, 5, func(c *harness.Cluster) { c.Bin = previous })
	deployHello(t, c)
	c.Bin = binDir
	writes := harness.StartWriter(ctx, func(ctx context.Context, n int) error {
		_, err := c.Run(ctx, "project", "apply", fmt.Sprintf("tick-%d", n))
		return err
	})
	defer writes.Stop()

	for range 3 {
		followPlan(t, ctx, c, binDir, "Safe: 5 servers can be upgraded")
		deployAndSave(t, ctx, c, previous)
		followPlan(t, ctx, c, previous, "Safe: 5 servers can go back")
		deployAndSave(t, ctx, c, previous)
	}
	followPlan(t, ctx, c, binDir, "Safe: 5 servers can be upgraded")
	mustRun(t, c, ctx, "operator", "upgrade", "finalize", "-auto-approve")

	writes.Stop()
	gap, failed, last := writes.Result()
	t.Logf("%d writes, with at most %s between two", writes.Count(), gap)
	if failed > 0 {
		t.Errorf("%d writes have failed, the last with %v", failed, last)
	}
	for _, n := range c.Nodes {
		list := mustRun(t, c, ctx, "project", "list", "-json", "-stale", "-addr="+n.Addr)
		if got := strings.Count(list, `"name": "tick-`); got < writes.Count() {
			t.Errorf("%s has %d of %d confirmed writes", n.Name, got, writes.Count())
		}
	}

	harness.Prints(t, c.Command(ctx, "operator", "upgrade", "plan", "-target="+filepath.Join(previous, "waypoint")), 1, "Not possible")
	refusesToRun(t, c.Nodes[0], previous, "cannot use the state of the newer release")
}

// followPlan runs the commands that "operator upgrade plan" prints, and restarts each server with other programs.
func followPlan(t *testing.T, ctx context.Context, c *harness.Cluster, programs, want string) {
	t.Helper()
	var plan string
	must.NoError(t, harness.Until(ctx, time.Minute, func() (err error) {
		plan, err = c.Run(ctx, "operator", "upgrade", "plan", "-target="+filepath.Join(programs, "waypoint"))
		return err
	}))
	if !strings.HasPrefix(plan, want) {
		t.Fatalf("want %q at the beginning of the plan:\n%s", want, plan)
	}

	var node *harness.Node
	restarted := 0
	for line := range strings.Lines(plan) {
		command, note, _ := strings.Cut(line, "#")
		words := strings.Fields(command)
		switch {
		case len(words) > 0 && words[0] == "waypoint":
			mustRun(t, c, ctx, words[1:]...)
		case len(words) > 1 && words[0] == fmt.Sprint(restarted+1, "."):
			node = c.Nodes[words[1][1]-'1']
		case strings.Contains(note, "restart the server"):
			node.Bin = programs
			must.NoError(t, node.Restart(ctx))
			if restarted++; restarted == 3 {
				killAndStartAll(t, ctx, c)
			}
		}
	}
}

func killAndStartAll(t *testing.T, ctx context.Context, c *harness.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		n.Kill()
	}

	// A start returns only with a quorum.
	started := make(chan error, len(c.Nodes))
	for _, n := range c.Nodes {
		go func() { started <- n.Start(ctx) }()
	}
	for range c.Nodes {
		must.NoError(t, <-started)
	}
}

// deployAndSave deploys, and has the previous release load a snapshot of the servers.
func deployAndSave(t *testing.T, ctx context.Context, c *harness.Cluster, previous string) {
	t.Helper()
	mustRun(t, c, ctx, "up", "-force")

	snapshot := filepath.Join(c.Dir, "now.snapshot")
	mustRun(t, c, ctx, "operator", "snapshot", "save", snapshot)
	harness.Prints(t, exec.CommandContext(ctx, filepath.Join(previous, "waypoint"), "operator", "snapshot", "verify", snapshot), 0, "")
}
