package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/version"
)

// releases holds folders with the programs of invented releases, whose protocols differ.
type releases struct {
	server    string // waypoint 5.1.0
	newServer string // waypoint 6.0.0
	user      string // command line 5.3.2 and entrypoint 4.1.0
	old       string // entrypoint 3.3.0
}

// buildReleases builds this source as several releases with other protocol versions.
func buildReleases(t *testing.T) releases {
	t.Helper()
	const now = "5.1 3-5 1-3 9-10"
	dir := t.TempDir()
	r := releases{filepath.Join(dir, "server"), filepath.Join(dir, "new"), filepath.Join(dir, "user"), filepath.Join(dir, "old")}
	for _, b := range []struct {
		dir, program, number string
		table                []string
	}{
		{r.server, "waypoint", "5.1.0", []string{now}},
		{r.newServer, "waypoint", "6.0.0", []string{now, "6.0 5-6 3-4 10-11"}},
		{r.user, "waypoint", "5.3.2", []string{"5.3 4-5 1-3 9-10"}},
		{r.user, "waypoint-entrypoint", "4.1.0", []string{"4.1 2-4 1-3 1-1"}},
		{r.old, "waypoint-entrypoint", "3.3.0", []string{"3.3 1-3 1-2 1-1"}},
	} {
		must.NoError(t, harness.BuildRelease(b.dir, b.program, harness.Release{Number: b.number, Table: b.table}))
	}
	return r
}

// TestUpgrade upgrades a cluster from release 5.1 to 6.0 while it is used, as docs/operations/by-hand.md
// describes it, but leaves an old entrypoint behind.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	r := buildReleases(t)
	t.Run("rolling", func(t *testing.T) { rollingUpgrade(t, r) })
	t.Run("a release is not skipped beside a running server", func(t *testing.T) {
		c := startCluster(t, 2)
		refusesToRun(t, c.Nodes[1], r.newServer, "release 6.0.0 runs only beside the release just before it, 5.1, not beside "+version.Release+
			": run 5.1 first, or stop all servers and upgrade them together")
	})
}

func rollingUpgrade(t *testing.T, r releases) {
	ctx := testContext(t)
	c := startCluster(t, 3, func(c *harness.Cluster) { c.Bin, c.NodeBin = r.user, r.server })
	deployHello(t, c)
	staying := childStarts(t, ctx, c)
	mustRun(t, c, ctx, "deploy", "-entrypoint="+filepath.Join(r.old, "waypoint-entrypoint"))
	leftBehind := newInstances(t, ctx, c, staying)
	checkRefuses(t, ctx, c, r.newServer)
	startRunner(t, ctx, c)

	logs, err := c.Follow(ctx)
	must.NoError(t, err)
	defer logs.Stop()
	shell, err := c.StartShell(ctx, "-instance="+slices.Sorted(maps.Keys(staying))[0])
	must.NoError(t, err)
	defer shell.Stop()
	must.NoError(t, shell.Echo("before the upgrade"))
	order := killOrder(t, ctx, c)
	for _, node := range append(order[1:], order[0]) { // the leader last
		job := startSlowJob(t, ctx, c)
		node.Bin = r.newServer
		underLoad(t, ctx, c, logs, "upgrade "+node.Name, func() { must.NoError(t, node.Restart(ctx)) })
		must.NoError(t, shell.Echo("after "+node.Name))
		job.finishesOnce(t, ctx, c)
	}
	mustRun(t, c, ctx, "operator", "upgrade", "finalize", "-auto-approve")
	if err := harness.Until(ctx, 30*time.Second, func() error { return newProtocolUsed(c) }); err != nil {
		t.Error(err)
	}
	if err := harness.Until(ctx, 30*time.Second, func() error { return sameStarts(ctx, c, staying) }); err != nil {
		t.Error(err)
	}
	if err := harness.Until(ctx, 30*time.Second, func() error { return toldAndRunning(c, len(leftBehind)) }); err != nil {
		t.Error(err)
	}
	refusesToRun(t, c.Nodes[0], r.server, "release 5.1.0 cannot use the state of the newer release 6.0.0: run 6.0 or the release after it")
}

// ages are the only part of the check's output that differs between runs.
var ages = regexp.MustCompile(`\d+[smh] ago`)

// checkRefuses runs the check before an upgrade that would leave an entrypoint behind.
func checkRefuses(t *testing.T, ctx context.Context, c *harness.Cluster, target string) {
	t.Helper()
	out, err := c.Run(ctx, "operator", "upgrade", "check", "-target="+filepath.Join(target, "waypoint"))
	var failed *harness.CommandError
	if !errors.As(err, &failed) || failed.Code != 1 {
		t.Errorf("the check of an upgrade that leaves an entrypoint behind: %v", err)
	}
	if strings.TrimSpace(ages.ReplaceAllString(out, "ago")) != strings.TrimSpace(refusedUpgrade) {
		t.Errorf("the check prints:\n%s\nwant:%s", out, refusedUpgrade)
	}
}

const refusedUpgrade = `
Not safe yet: 2 entrypoints of hello/web v2 must be redeployed first.

   COMPONENT     NAME          COUNT  RELEASE  SPEAKS          VERDICT
!  entrypoint    hello/web v2  2      3.3.0    entrypoint 1-2  redeploy first
   server        n1            1      5.1.0    node 9-10       upgrade
   server        n2            1      5.1.0    node 9-10       upgrade
   server        n3            1      5.1.0    node 9-10       upgrade
   entrypoint    hello/web v1  2      4.1.0    entrypoint 1-3  redeploy after
   command line  admin         1      5.3.2    api 4-5         upgrade after

6.0.0 runs beside servers of 5.1, and opens the data of every release since 0.1.
Command lines are recorded since: n1 ago, n2 ago, n3 ago.
`

// newInstances returns the attached instances that are not among the old ones.
func newInstances(t *testing.T, ctx context.Context, c *harness.Cluster, old map[string]uint32) map[string]uint32 {
	t.Helper()
	all, err := starts(ctx, c)
	must.NoError(t, err)
	for id := range old {
		delete(all, id)
	}
	if len(all) != 2 {
		t.Fatalf("%d new instances are attached, want 2", len(all))
	}
	return all
}

// newProtocolUsed returns an error unless exactly one node has logged that all servers
// support the node protocol of release 6.0.
func newProtocolUsed(c *harness.Cluster) error {
	var logged []string
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.Log)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, "all servers support a newer node protocol") {
				logged = append(logged, n.Name+": "+line)
			}
		}
	}
	if len(logged) != 1 || !strings.Contains(logged[0], "version=11 before=10") {
		return fmt.Errorf("the nodes have logged %q about a newer protocol, want one line", logged)
	}
	return nil
}

// toldAndRunning returns an error unless so many instances have logged that their entrypoint
// is too old for the servers, and their children have printed more since, without a restart.
func toldAndRunning(c *harness.Cluster, want int) error {
	const cause = "the entrypoint speaks versions 1 to 2 of the entrypoint protocol, the server versions 3 to 4: build and deploy the application again"
	logs, err := filepath.Glob(filepath.Join(c.Dir, "state", "waypoint", "local", "*", "*.log"))
	if err != nil {
		return err
	}
	told := 0
	for _, log := range logs {
		text, err := os.ReadFile(log)
		if err != nil {
			return err
		}
		_, since, found := strings.Cut(string(text), cause)
		if found && strings.Contains(since, ", number ") && strings.Count(string(text), ", number 1 ") == 1 {
			told++
		}
	}
	if told != want {
		return fmt.Errorf("%d of %d instances were told that their entrypoint is too old and run on, want %d", told, len(logs), want)
	}
	return nil
}

// refusesToRun stops a node and checks that another release does not start with its data.
func refusesToRun(t *testing.T, n *harness.Node, bin, want string) {
	t.Helper()
	ctx := testContext(t)
	must.NoError(t, n.Terminate(ctx))
	n.Bin = bin
	if err := n.Start(ctx); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: %v\nwant: %s", n.Name, err, want)
	}
}
