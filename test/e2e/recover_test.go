package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// startSleeper runs an instance of a deployment until the test ends, and waits until it is
// connected.
func startSleeper(t *testing.T, c *harness.Cluster, ctx context.Context) {
	t.Helper()
	deployment, err := harness.Deploy(ctx, c, "blog")
	must.NoError(t, err)
	instance, err := deployment.StartInstance(nil, nil, "sleep", "600")
	must.NoError(t, err)
	t.Cleanup(func() { instance.Stop(10 * time.Second) })
	reconnects(t, c, ctx)
}

func reconnects(t *testing.T, c *harness.Cluster, ctx context.Context) {
	t.Helper()
	must.NoError(t, harness.Attached(ctx, c, 1, time.Minute))
}

// guided runs commands as a page in docs says, and checks that it shows what they print.
type guided struct {
	*harness.Cluster
	t     *testing.T
	guide harness.Guide
}

func newGuided(t *testing.T, page string, c *harness.Cluster) *guided {
	t.Helper()
	guide, err := harness.ReadGuide(page)
	must.NoError(t, err)
	return &guided{Cluster: c, t: t, guide: guide}
}

// run runs a command, and returns what a terminal shows. It is an error if the command ends with another exit code.
func (g *guided) run(ctx context.Context, exitCode int, args ...string) (string, error) {
	cmd := g.Command(ctx, args...)
	out, err := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != exitCode {
		return "", fmt.Errorf("waypoint %s: exit code %d (%v), want %d:\n%s", strings.Join(args, " "), got, err, exitCode, out)
	}
	return string(out), nil
}

// compare runs a command, and returns an error unless it has an exit code and prints what the guide shows.
func (g *guided) compare(ctx context.Context, exitCode int, args ...string) error {
	out, err := g.run(ctx, exitCode, args...)
	if err != nil {
		return err
	}
	return g.guide.Shows("$ waypoint " + strings.Join(args, " ") + "\n" + out)
}

// shows checks that a command succeeds, and what it prints.
func (g *guided) shows(ctx context.Context, args ...string) {
	g.t.Helper()
	if err := g.compare(ctx, 0, args...); err != nil {
		g.t.Error(err)
	}
}

// awaits repeats a command that only reads, until it has an exit code and prints what the guide shows.
func (g *guided) awaits(ctx context.Context, exitCode int, args ...string) {
	g.t.Helper()
	must.NoError(g.t, harness.Until(ctx, 30*time.Second, func() error { return g.compare(ctx, exitCode, args...) }))
}

// showsConfirmed is shows for a command that the guide runs without -yes: it asks before it
// prints the text that begins with done.
func (g *guided) showsConfirmed(ctx context.Context, done string, args ...string) {
	g.t.Helper()
	out := mustRun(g.t, g.Cluster, ctx, slices.Insert(slices.Clone(args), len(args)-1, "-yes")...)
	plan, rest, _ := strings.Cut(out, done)
	for _, text := range []string{" waypoint " + strings.Join(args, " ") + "\n" + plan, done + rest} {
		if err := g.guide.Shows(text); err != nil {
			g.t.Error(err)
		}
	}
}

// lose destroys a node with its data.
func (g *guided) lose(n *harness.Node) {
	g.t.Helper()
	n.Kill()
	must.NoError(g.t, os.RemoveAll(n.Data))
}

func (g *guided) awaitVoters(ctx context.Context, n int) {
	g.t.Helper()
	must.NoError(g.t, harness.Until(ctx, time.Minute, func() error { return g.Voters(ctx, n) }))
}

func (g *guided) join(ctx context.Context, n *harness.Node) {
	g.t.Helper()
	must.NoError(g.t, n.Join(ctx))
}

// stillKnows checks that a configuration variable is there, and that the saved context, with
// its authority and token, still works.
func (g *guided) stillKnows(ctx context.Context, name string) {
	g.t.Helper()
	if out := mustRun(g.t, g.Cluster, ctx, "config", "get"); !strings.Contains(out, name) {
		g.t.Errorf("the configuration is lost: %s", out)
	}
}

// TestClusterIsRestoredFromASnapshot deletes a project by mistake, and then loses all nodes.
func TestClusterIsRestoredFromASnapshot(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	g := newGuided(t, "operations/by-hand.md", startCluster(t, 1))
	startSleeper(t, g.Cluster, ctx)
	each := func(commands ...string) {
		t.Helper()
		for _, command := range commands {
			mustRun(t, g.Cluster, ctx, strings.Fields(command)...)
		}
	}
	each("config set GREETING=hello LOG_LEVEL=info", "project apply shop", "config set -project=shop DATABASE_URL=x")
	node, keyring := g.Nodes[0], filepath.Join(g.WorkDir, "root.keyring")
	must.NoError(t, os.Link(filepath.Join(node.Data, "root.keyring"), keyring))
	g.shows(ctx, "operator", "snapshot", "save", "waypoint.snapshot")
	g.shows(ctx, "operator", "snapshot", "inspect", "waypoint.snapshot")
	g.shows(ctx, "operator", "snapshot", "verify", "-keyring=root.keyring", "waypoint.snapshot")

	each("project destroy -auto-approve shop", "config set LOG_LEVEL=debug", "config set -project=blog TRACE=1")
	g.showsConfirmed(ctx, "Restored the configuration", "operator", "snapshot", "restore", "waypoint.snapshot")

	g.lose(node)
	must.NoError(t, newGuided(t, "guides/restore.md", g.Cluster).compare(ctx, 1, "project", "list"))
	must.NoError(t, node.Restore(ctx, filepath.Join(g.WorkDir, "waypoint.snapshot"), keyring))
	g.stillKnows(ctx, "GREETING")
	reconnects(t, g.Cluster, ctx)
	must.NoError(t, g.JoinNext(ctx))
	g.awaitVoters(ctx, 2)
}
