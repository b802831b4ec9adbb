package cluster

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/loopback"
	"waypoint/test/must"
)

func TestAServerWaitsForItsClusterAndIsToldOfItsOldSelf(t *testing.T) {
	t.Parallel()
	c := harness.ForTest(t, binDir)
	must.NoError(t, c.Start(t.Context(), 1))
	token, err := c.Run(t.Context(), "server", "join-token", "-uses=2")
	must.NoError(t, err)
	data := filepath.Join(c.Dir, "late")
	join := []string{
		"server", "run", "-name=late", "-data-dir=" + data, "-join-token=" + strings.TrimSpace(token),
		"-addr=" + loopback.AnyPort(), "-gossip-addr=" + loopback.AnyPort(), "-http-addr=off", "-url-addr=off",
	}

	must.NoError(t, c.Nodes[0].Terminate(t.Context()))
	harness.Prints(t, c.Command(t.Context(), append(join, "-join-timeout=1ms")...), 1, "cannot reach a server")

	running, stop := context.WithCancel(t.Context())
	defer stop()
	late, log := c.Command(running, join...), &wait.Buffer{}
	late.Stdout, late.Stderr = log, log
	must.NoError(t, late.Start())
	wait.For(t, time.Minute, "the server to wait", func() bool { return strings.Contains(log.String(), "waiting until the cluster") })
	must.NoError(t, c.Nodes[0].Start(t.Context()))
	wait.For(t, time.Minute, "the server to join", func() bool { return strings.Contains(log.String(), "is ready") })

	stop()
	_ = late.Wait() // It ends by the signal.
	must.NoError(t, os.RemoveAll(data))
	harness.Prints(t, c.Command(t.Context(), join...), 1, "waypoint operator raft remove-peer late")
}
