//go:build faults

package load

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"waypoint/client"
	"waypoint/test/faults/check"
	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestCheckerFindsReadsThatAreNotConfirmed(t *testing.T) {
	checkDetects(t, "break_readindex", 3, "no order explains", readsOfAStoppedLeader)
}

func TestCheckerFindsAttemptsThatAreNotFenced(t *testing.T) {
	checkDetects(t, "break_fencing", 3, "was completed by a stale attempt", lateFinish)
}

// readsOfAStoppedLeader suspends the leader until another one leads and has taken
// writes, and reads through the old one as soon as it is resumed.
func readsOfAStoppedLeader(t *testing.T, c *harness.Cluster) *check.Verdict {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	b := newBench(t, c)
	for round := range 3 {
		old := leaderNumber(t, ctx, c)
		reader, writer := b.client(old), b.client((old+1)%len(c.Nodes))
		b.get(ctx, 0, reader)
		c.Nodes[old].Signal(syscall.SIGSTOP)
		o := b.begin(1, check.Write, fmt.Sprintf("v%d", round))
		b.set(ctx, writer, &o)
		b.done(o)
		// The requests wait in the stopped process's sockets.
		var reads sync.WaitGroup
		for n := range 20 {
			reads.Go(func() { b.get(ctx, 2+20*round+n, reader) })
		}
		harness.Pause(ctx, 200*time.Millisecond)
		c.Nodes[old].Signal(syscall.SIGCONT)
		reads.Wait()
		must.NoError(t, harness.Until(ctx, 30*time.Second, func() error { return c.Voters(ctx, len(c.Nodes)) }))
	}
	return check.Registers(b.history.all(), checkLimit)
}

func leaderNumber(t *testing.T, ctx context.Context, c *harness.Cluster) int {
	t.Helper()
	leader, err := awaitLeader(ctx, c)
	must.NoError(t, err)
	for i, n := range c.Nodes {
		if n == leader {
			return i
		}
	}
	t.Fatal("the leader is no node of the cluster")
	return 0
}

// lateJobs is how many jobs end late.
const lateJobs = 3

// lateScript is work that ends on a signal from the test, in each attempt, or
// after two minutes.
const lateScript = `n=0
until [ -e go ] || [ $n -ge 1200 ]; do
	n=$((n+1))
	sleep 0.1
	say work
done
rm go
say finish
`

// lateFinish stops the leader, to which a runner is attached, and then the runner
// itself, after its jobs have ended. When another runner has taken them over, both
// are resumed, and the first runner reports those ends. It returns nil if the runner
// has reported an end before it was stopped.
func lateFinish(t *testing.T, c *harness.Cluster) *check.Verdict {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	j := &lateWork{t: t, Jobs: NewJobs(c)}
	old := leaderNumber(t, ctx, c)
	other := c.Nodes[(old+1)%len(c.Nodes)]
	conn, err := c.Dial(old + 1)
	must.NoError(t, err)
	defer conn.Close()
	must.NoError(t, makeProject(ctx, c, jobProject, "work"))
	first := j.runner(ctx, "-addr="+c.Nodes[old].Addr)
	j.awaitLog(ctx, first, "is connected", 1)
	for n := range lateJobs {
		must.NoError(t, j.submit(ctx, conn, workspace(n), lateScript))
	}
	j.began(ctx, conn, 1)

	c.Nodes[old].Signal(syscall.SIGSTOP)
	j.finishWork()
	// This looks often, because the runner attaches to another node a moment after its jobs have ended.
	for first.logged("job ended") < lateJobs {
		must.NoError(t, harness.Pause(ctx, time.Millisecond))
	}
	must.NoError(t, first.cmd.Process.Signal(syscall.SIGSTOP))
	j.runner(ctx, "-addr="+other.Addr)
	j.began(ctx, conn, 2)

	c.Nodes[old].Signal(syscall.SIGCONT)
	must.NoError(t, first.cmd.Process.Signal(syscall.SIGCONT))
	if j.open() < lateJobs {
		return nil
	}
	j.decided(ctx, conn, first)
	j.finishWork()
	must.NoError(t, harness.Until(ctx, 30*time.Second, func() error { return c.Voters(ctx, len(c.Nodes)) }))
	return j.Check(ctx)
}

// lateWork is jobs whose work ends on a signal from the test.
type lateWork struct {
	*Jobs
	t *testing.T
}

// runner starts a runner and makes sure that it ends with the test.
func (j *lateWork) runner(ctx context.Context, flags ...string) *runnerProcess {
	j.t.Helper()
	r, err := j.startRunner(ctx, flags...)
	must.NoError(j.t, err)
	j.t.Cleanup(func() {
		if !r.stop() {
			_ = r.cmd.Process.Signal(syscall.SIGCONT) // it may have ended already
		}
		if text, _ := os.ReadFile(r.log); j.t.Failed() {
			j.t.Logf("%s:\n%s", r.log, text)
		}
	})
	return r
}

// logged counts how often a runner has logged a text.
func (r *runnerProcess) logged(text string) int {
	all, _ := os.ReadFile(r.log)
	return strings.Count(string(all), text)
}

// awaitLog waits until a runner has logged a text that many times.
func (j *lateWork) awaitLog(ctx context.Context, r *runnerProcess, text string, times int) {
	j.t.Helper()
	must.NoError(j.t, harness.Until(ctx, 30*time.Second, func() error {
		if got := r.logged(text); got < times {
			return fmt.Errorf("the runner has logged %q %d times, want %d", text, got, times)
		}
		return nil
	}))
}

// began waits until so many processes have begun to work on each job that has not ended.
func (j *lateWork) began(ctx context.Context, conn *client.Client, times int) {
	j.t.Helper()
	must.NoError(j.t, harness.Until(ctx, time.Minute, func() error {
		j.look(ctx, conn)
		for id, record := range j.jobs {
			text, _ := os.ReadFile(filepath.Join(record.folder, "ran"))
			if got := strings.Count(string(text), "begin "); got < times && record.newest.EndedAt == "" {
				return fmt.Errorf("job %s was begun %d times, want %d: %+v", id, got, times, record.newest)
			}
		}
		return nil
	}))
}

// decided waits until the late ends of all jobs are refused, or one is not.
func (j *lateWork) decided(ctx context.Context, conn *client.Client, late *runnerProcess) {
	j.t.Helper()
	must.NoError(j.t, harness.Until(ctx, time.Minute, func() error {
		j.look(ctx, conn)
		refused := late.logged("the cluster did not record the end of a job")
		if refused < lateJobs && j.open() == lateJobs {
			return fmt.Errorf("%d of %d late ends are refused, none is taken", refused, lateJobs)
		}
		return nil
	}))
}

// finishWork ends the work on each job.
func (j *lateWork) finishWork() {
	j.t.Helper()
	for _, record := range j.jobs {
		must.NoError(j.t, os.WriteFile(filepath.Join(record.folder, "go"), nil, 0o600))
	}
}

// awaitLeader returns the node that leads: on a busy machine there may be none
// for a moment.
func awaitLeader(ctx context.Context, c *harness.Cluster) (leader *harness.Node, err error) {
	err = harness.Until(ctx, 30*time.Second, func() error {
		leader, err = c.Leader(ctx)
		return err
	})
	return leader, err
}
