package cluster

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent"
	"waypoint/api/clusterpb"
	"waypoint/api/projectpb"
	"waypoint/cluster/membership"
	"waypoint/errs"
	"waypoint/internal/wait"
)

// apply makes a project through the nodes at addrs.
func (g *group) apply(name string, addrs ...string) {
	g.t.Helper()
	_, err := projectpb.NewProjectServiceClient(g.dialAddrs(addrs, g.Token).Conn()).ApplyProject(
		g.context(time.Minute), &projectpb.ApplyProjectRequest{Name: name})
	g.check(err)
}

func (g *group) projects(addr string) (names []string) {
	g.t.Helper()
	reply, err := projectpb.NewProjectServiceClient(g.dialAddrs([]string{addr}, g.Token).Conn()).ListProjects(
		g.context(time.Minute), &projectpb.ListProjectsRequest{})
	g.check(err)
	for _, p := range reply.GetProjects() {
		names = append(names, p.GetName())
	}
	return names
}

// gossipAddr is where the i-th node listens for gossip, as its members know it.
func (g *group) gossipAddr(i int) string {
	g.t.Helper()
	reply, err := clusterpb.NewClusterClient(g.dial(i, g.Token).Conn()).Members(g.context(time.Minute), &clusterpb.MembersRequest{})
	g.check(err)
	for _, m := range reply.GetMembers() {
		if m.GetSelf() {
			return m.GetNode().GetGossipAddr()
		}
	}
	g.t.Fatal("the node is no member")
	return ""
}

func TestOneNodeOfThreeIsRecoveredAndRefusesTheOthers(t *testing.T) {
	t.Parallel()
	t.Run("gossip", func(t *testing.T) { recoverOneOfThree(t, nil) })
	t.Run("another gossip key", func(t *testing.T) { recoverOneOfThree(t, bytes.Repeat([]byte("5a"), 32)) })
}

// recoverOneOfThree gives the lost nodes this gossip key, unless it is nil.
func recoverOneOfThree(t *testing.T, key []byte) {
	t.Parallel()
	g := startGroup(t, 3)
	addrs := g.Addrs()
	gossip := []string{g.gossipAddr(0), g.gossipAddr(1), g.gossipAddr(2)}
	g.apply("before", addrs...)
	g.check(g.Nodes[0].Stop())

	if _, err := agent.OpenRecovery(t.Context(), g.Nodes[0].DataDir, hclog.NewNullLogger()); !errs.Is(err, errs.Conflict) {
		t.Fatalf("a cluster that works can be replaced: %v", err)
	}
	_ = g.Nodes[1].Stop()
	_ = g.Nodes[2].Stop() // there is no quorum, so it may not leave in order

	r, err := agent.OpenRecovery(t.Context(), g.Nodes[0].DataDir, hclog.NewNullLogger())
	g.check(err)
	if len(r.Removed) != 2 || r.Node != "n1" || len(r.Unconfirmed) > 1 {
		t.Errorf("the plan is %+v", r)
	}
	g.check(errors.Join(r.Commit(), r.Close()))

	g.check(g.Restart(t.Context(), 0, addrs[0], gossip[0]))
	g.check(g.Nodes[0].AwaitReady(t.Context()))
	g.apply("after", addrs[0]) // with the same authority and token
	if got := g.projects(addrs[0]); len(got) != 2 {
		t.Errorf("the projects are %q", got)
	}

	// The lost nodes are a quorum of the old cluster, and come back. A client that has never
	// seen the recovered one must not write there.
	for i := 1; i < 3; i++ {
		if key != nil {
			g.check(os.WriteFile(filepath.Join(g.Nodes[i].DataDir, "gossip.key"), key, 0o600))
		}
		g.check(g.Restart(t.Context(), i, addrs[i], gossip[i]))
	}
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	refused := make(chan error, 1)
	old := projectpb.NewProjectServiceClient(g.dialAddrs(addrs[1:], g.Token).Conn())
	go func() {
		_, err := old.ApplyProject(writing, &projectpb.ApplyProjectRequest{Name: "late"})
		refused <- err
	}()
	for _, node := range g.Nodes[1:] {
		select {
		case <-node.Ended():
		case <-time.After(wait.Scaled(time.Minute)):
			t.Fatalf("%s runs on", node.Name)
		}
		if err := node.Stop(); !errors.Is(err, membership.ErrReplaced) {
			t.Errorf("%s ended with %v", node.Name, err)
		}
	}
	stop()
	if err := <-refused; err == nil && !slices.Contains(g.projects(addrs[0]), "late") {
		t.Error("nodes that came back have accepted a change, which is lost")
	}
	g.apply("later", addrs...)
	if got := g.projects(addrs[0]); len(got) != 3 {
		t.Errorf("the projects are %q", got)
	}
}
