package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/jobpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// slowProject is a project whose build prints lines until there is a file "done", and counts how
// often it was begun and ended.
const slowProject = `
project = "slow"

app "slow" {
  build {
    use "exec" {
      command = ["sh", "-c", "echo begin >> ran; i=0; while [ ! -e done ] && [ $i -lt 1000 ]; do echo line $i; i=$((i+1)); sleep 0.2; done; echo last line; echo end >> ran"]
      output  = "ran"
    }
  }
  deploy {
    use "noop" {}
  }
}
`

// TestKillAnyNode kills each node of three in turn, with SIGKILL, under a
// running "logs -f", a running job and a steady writer, and starts it again.
func TestKillAnyNode(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := startCluster(t, 3)
	deployHello(t, c)
	before := childStarts(t, ctx, c)
	logs, err := c.Follow(ctx)
	must.NoError(t, err)
	defer logs.Stop()
	startRunner(t, ctx, c)

	for _, node := range killOrder(t, ctx, c) {
		job := startSlowJob(t, ctx, c)
		underLoad(t, ctx, c, logs, "kill "+node.Name, node.Kill)
		job.finishesOnce(t, ctx, c)
		must.NoError(t, node.Restart(ctx))
	}
	if err := harness.Until(ctx, 30*time.Second, func() error { return sameStarts(ctx, c, before) }); err != nil {
		t.Error(err)
	}
}

// TestWholeClusterRestarts kills all three nodes and starts them at the same
// time: running applications are not affected, no log line is lost, earlier writes
// are there, and new ones succeed.
func TestWholeClusterRestarts(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := startCluster(t, 3)
	deployHello(t, c)
	before := childStarts(t, ctx, c)
	logs, err := c.Follow(ctx)
	must.NoError(t, err)
	defer logs.Stop()
	for round := range 2 {
		if _, err := logs.Next(ctx, 4, 30*time.Second, ""); err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprintf("before-%d", round)
		mustRun(t, c, ctx, "project", "apply", name)
		for _, n := range c.Nodes {
			n.Kill()
		}
		started := make(chan error, len(c.Nodes))
		for _, n := range c.Nodes {
			go func() { started <- n.Start(ctx) }()
		}
		for range c.Nodes {
			must.NoError(t, <-started)
		}
		must.NoError(t, harness.Until(ctx, time.Minute, func() error { return c.Voters(ctx, 3) }))
		mustRun(t, c, ctx, "project", "inspect", name)
		must.NoError(t, harness.Until(ctx, time.Minute, func() error { return sameStarts(ctx, c, before) }))
	}
	if _, err := logs.Next(ctx, 4, 30*time.Second, ""); err != nil {
		t.Error(err)
	}
	if missing := logs.Missing(); missing != "" {
		t.Errorf("log lines are missing: %s", missing)
	}
}

// TestWithoutQuorumApplicationsAreReached kills two nodes of three: writes fail
// with an error, while logs, exec and stale reads work through the remaining node.
func TestWithoutQuorumApplicationsAreReached(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := startCluster(t, 3)
	deployHello(t, c)
	before := childStarts(t, ctx, c)
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()

	if out, err := c.Run(ctx, "project", "apply", "late", "-timeout=5s"); err == nil {
		t.Errorf("a write without a quorum succeeded: %s", out)
	}
	mustRun(t, c, ctx, "project", "inspect", "hello", "-stale")
	attached := func() error { return execEverywhere(ctx, c, before) }
	if err := harness.Until(ctx, 30*time.Second, attached); err != nil {
		t.Error(err)
	}
	logs, err := c.Follow(ctx)
	must.NoError(t, err)
	defer logs.Stop()
	if _, err := logs.Next(ctx, 4, 30*time.Second, ""); err != nil {
		t.Error(err)
	}
	for _, n := range c.Nodes[:2] {
		must.NoError(t, n.Start(ctx))
	}
	if err := harness.Until(ctx, time.Minute, func() error { return sameStarts(ctx, c, before) }); err != nil {
		t.Error(err)
	}
}

// execEverywhere runs a command in each instance.
func execEverywhere(ctx context.Context, c *harness.Cluster, instances map[string]uint32) error {
	for id := range instances {
		out, err := c.Run(ctx, "exec", "-instance="+id, "--", "echo", "hello from", id)
		if err != nil {
			return err
		}
		if out != "hello from "+id+"\n" {
			return fmt.Errorf("exec in %s printed %q", id, out)
		}
	}
	return nil
}

// sameStarts returns an error unless every instance is attached and has started
// its application as often as before.
func sameStarts(ctx context.Context, c *harness.Cluster, before map[string]uint32) error {
	after, err := starts(ctx, c)
	if err == nil && fmt.Sprint(after) != fmt.Sprint(before) {
		err = fmt.Errorf("starts of each instance's application: %v before, %v now", before, after)
	}
	return err
}

// killOrder is the leader first, then the others.
func killOrder(t *testing.T, ctx context.Context, c *harness.Cluster) []*harness.Node {
	t.Helper()
	leader, err := c.Leader(ctx)
	must.NoError(t, err)
	order := []*harness.Node{leader}
	for _, n := range c.Nodes {
		if n != leader {
			order = append(order, n)
		}
	}
	return order
}

// maxPause is how long writes may wait when a node is lost, beside other suites. "make bench-failover" holds the bar.
const maxPause = 10 * time.Second

// underLoad calls disturb between the writes of a steady writer, and checks that no write
// failed or got stuck, and that no log line is missing.
func underLoad(t *testing.T, ctx context.Context, c *harness.Cluster, logs *harness.Follower, what string, disturb func()) {
	t.Helper()
	writes := harness.StartWriter(ctx, func(ctx context.Context, n int) error {
		_, err := c.Run(ctx, "project", "apply", fmt.Sprintf("tick-%d", n))
		return err
	})
	defer writes.Stop()
	must.NoError(t, writes.Await(ctx, 10, time.Minute))
	if _, err := logs.Next(ctx, 2, 20*time.Second, ""); err != nil {
		t.Fatal(err)
	}
	disturb()
	must.NoError(t, writes.Await(ctx, 30, time.Minute))
	writes.Stop()
	gap, failed, last := writes.Result()
	t.Logf("%s: longest time between two writes: %s", what, gap)
	if failed > 0 || gap >= maxPause {
		t.Errorf("%s: writes paused for %s, and %d failed: %v", what, gap, failed, last)
	}
	if _, err := logs.Next(ctx, 10, 20*time.Second, ""); err != nil {
		t.Error(err)
	}
	if missing := logs.Missing(); missing != "" {
		t.Errorf("log lines are missing: %s", missing)
	}
}

// childStarts returns how often each attached instance has started its application.
func childStarts(t *testing.T, ctx context.Context, c *harness.Cluster) map[string]uint32 {
	t.Helper()
	s, err := starts(ctx, c)
	must.NoError(t, err)
	if len(s) != 2 {
		t.Fatalf("%d instances are attached, want 2", len(s))
	}
	return s
}

func starts(ctx context.Context, c *harness.Cluster) (map[string]uint32, error) {
	instances, err := c.Instances(ctx)
	s := map[string]uint32{}
	for _, i := range instances {
		s[i.GetId()] = i.GetChildStarts()
	}
	return s, err
}

// startRunner runs "waypoint runner agent" for the time of the test.
func startRunner(t *testing.T, ctx context.Context, c *harness.Cluster, env ...string) {
	t.Helper()
	cmd := c.Command(ctx, "runner", "agent", "-name=r1")
	cmd.Env = append(cmd.Env, env...)
	log, err := os.Create(filepath.Join(c.Dir, "runner.log"))
	must.NoError(t, err)
	cmd.Stdout, cmd.Stderr = log, log
	must.NoError(t, cmd.Start())
	t.Cleanup(func() {
		if err := cmd.Cancel(); err != nil && !errors.Is(err, os.ErrProcessDone) {
			t.Error(err)
		}
		_ = cmd.Wait() // its exit code is not what is tested
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("the runner's output:\n%s", text)
		}
	})
}

// slowJob is a build on the remote runner.
type slowJob struct{ id, folder string }

func startSlowJob(t *testing.T, ctx context.Context, c *harness.Cluster) slowJob {
	t.Helper()
	folder, err := os.MkdirTemp(c.Dir, "slow-")
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(filepath.Join(folder, "waypoint.hcl"), []byte(slowProject), 0o600))
	out := mustRun(t, c, ctx, "build", "-p="+folder, "-remote", "-folder="+folder, "-detach")
	fields := strings.Fields(out)
	job := slowJob{folder: folder}
	for _, f := range fields {
		if len(f) == 26 && strings.ToUpper(f) == f {
			job.id = f
		}
	}
	if job.id == "" {
		t.Fatalf("no job id in %q", out)
	}
	err = harness.Until(ctx, 30*time.Second, func() error {
		state, err := job.state(ctx, c)
		if err == nil && state.GetState() != jobpb.State_STATE_RUNNING {
			err = fmt.Errorf("job %s is %s, %s", job.id, state.GetState(), state.GetWaiting())
		}
		return err
	})
	must.NoError(t, err)
	return job
}

func (j slowJob) state(ctx context.Context, c *harness.Cluster) (*jobpb.Job, error) {
	var reply jobpb.GetResponse
	err := c.Query(ctx, &reply, "job", "inspect", j.id)
	return reply.GetJob(), err
}

// finishesOnce lets the job end, and checks that its work was begun
// and ended exactly once and that its whole output is there.
func (j slowJob) finishesOnce(t *testing.T, ctx context.Context, c *harness.Cluster) {
	t.Helper()
	must.NoError(t, os.WriteFile(filepath.Join(j.folder, "done"), nil, 0o600))
	err := harness.Until(ctx, time.Minute, func() error {
		state, err := j.state(ctx, c)
		if err == nil && state.GetState() != jobpb.State_STATE_SUCCEEDED {
			err = fmt.Errorf("job %s is %s: %s", j.id, state.GetState(), state.GetError())
		}
		return err
	})
	must.NoError(t, err)
	ran, err := os.ReadFile(filepath.Join(j.folder, "ran"))
	if err != nil || string(ran) != "begin\nend\n" {
		t.Errorf("the job's work ran as %q (%v), want once", ran, err)
	}
	out := mustRun(t, c, ctx, "job", "watch", j.id)
	for _, want := range []string{"line 0\n", "last line\n"} {
		if strings.Count(out, want) != 1 {
			t.Errorf("the job's output has %q %d times, want once:\n%s", want, strings.Count(out, want), out)
		}
	}
}
