package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/agent"
	"waypoint/agent/leader/rollout"
	"waypoint/api/deploymentpb"
)

// TestConfigChangeRestartsAShareAtATime changes the configuration of four instances, of which a quarter may
// be unavailable, and restarts the leader meanwhile.
func TestConfigChangeRestartsAShareAtATime(t *testing.T) {
	t.Parallel()
	const size = 4
	g := startConfigured(t, 3, agent.Config{Restarts: rollout.Timing{MinHealthy: time.Second, Canary: time.Second}})
	token := g.entrypointToken("shop")
	g.setGreeting("old")
	for i := range g.Nodes {
		g.greeting(i) // a node that is behind would start its instances without it
	}
	path := filepath.Join(t.TempDir(), "events")
	events := func() string {
		text, _ := os.ReadFile(path) // the first instance creates it
		return string(text)
	}
	for range size {
		// Stopping takes a while, so that restarts at the same time would overlap.
		runEntrypoint(t, g.Addrs(), g.CA, token, `exec >>`+path+`; trap "echo stop; sleep 0.5; exit" TERM; echo $GREETING; sleep 6000 & wait`)
	}
	api := deploymentpb.NewDeploymentServiceClient(g.dial(0, g.Token).Conn())
	eventually(t, "all instances to run", func() bool {
		reply, err := api.ListInstances(g.context(time.Minute), &deploymentpb.ListInstancesRequest{})
		return err == nil && len(reply.GetInstances()) == size && strings.Count(events(), "old") == size
	})

	g.setGreeting("new")
	eventually(t, "the first restart", func() bool { return strings.Contains(events(), "new") })
	leader := g.leader()
	g.Nodes[leader].Stop()
	g.restart(leader)
	eventually(t, "all restarts", func() bool { return strings.Count(events(), "new") >= size })
	if want := strings.Repeat("old\n", size) + strings.Repeat("stop\nnew\n", size); events() != want {
		t.Errorf("the instances wrote %q, want %q", events(), want)
	}
}
