package cluster

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"waypoint/api/runnerpb"
	"waypoint/internal/serverlist"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestClientsOfTheFirstServerOutliveIt starts clients that are configured with only a server that is dead by then.
func TestClientsOfTheFirstServerOutliveIt(t *testing.T) {
	ctx := t.Context()
	c := harness.New(binDir, t.TempDir())
	c.AnyPort = true
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	must.NoError(t, c.StartFirst(ctx))
	first := c.Nodes[0]
	deployment, err := harness.Deploy(ctx, c, "grown")
	must.NoError(t, err)
	startRunner := func(ctx context.Context, name string) *exec.Cmd {
		cmd := c.Command(ctx, "runner", "agent", "-name="+name, "-addr="+first.Addr)
		must.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // The context ends the runner.
		return cmd
	}
	untilGrown, stopRunner := context.WithCancel(ctx)
	defer stopRunner()
	before := startRunner(untilGrown, "before")

	must.NoError(t, c.JoinNext(ctx))
	must.NoError(t, c.JoinNext(ctx))
	eventually(t, "three voters", func() bool { return c.Voters(ctx, 3) == nil })
	ofRunner := filepath.Join(c.Dir, "state", "waypoint", "servers")
	eventually(t, "the runner to list three servers", func() bool { return len(serverlist.Read(ofRunner)) == 3 })
	stopRunner()
	_ = before.Wait() // Its exit code is not what is tested.
	first.Kill()

	var runners runnerpb.ListResponse
	eventually(t, "an answer for the saved context", func() bool { return c.Query(ctx, &runners, "runner", "list") == nil })
	startRunner(ctx, "after")
	eventually(t, "the restarted runner to connect", func() bool {
		isAfter := func(r *runnerpb.Runner) bool { return r.GetName() == "after" }
		return c.Query(ctx, &runners, "runner", "list") == nil && slices.ContainsFunc(runners.GetRunners(), isAfter)
	})

	// The list appears only after the instances and the relay have started, as on a machine that is new.
	list := filepath.Join(c.Dir, "list")
	withList := "WAYPOINT_ENTRYPOINT_SERVERS_FILE=" + list
	sockets, err := os.MkdirTemp("", "relay-") // The path of a socket must be short.
	must.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(sockets) })
	relay := exec.CommandContext(ctx, filepath.Join(binDir, "waypoint-entrypoint"), "--relay", sockets, first.Addr)
	relay.Env = []string{withList}
	must.NoError(t, relay.Start())
	t.Cleanup(func() { _ = relay.Wait() })
	for _, env := range [][]string{{withList}, {withList, "WAYPOINT_ENTRYPOINT_RELAY=" + sockets}} {
		instance, err := deployment.StartInstance(io.Discard, env, "sleep", "600")
		must.NoError(t, err)
		defer instance.Stop(time.Second)
	}
	eventually(t, "the relay's first socket", func() bool {
		_, err := os.Stat(filepath.Join(sockets, first.Addr))
		return err == nil
	})
	must.NoError(t, os.Link(ofRunner, list))
	must.NoError(t, harness.Attached(ctx, c, 2, time.Minute))
}
