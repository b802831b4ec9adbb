package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/execpb"
	"waypoint/client"
	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// processes is a cluster of real processes, which can be killed.
type processes struct {
	*harness.Cluster
	t *testing.T
}

func startProcesses(t *testing.T) *processes {
	t.Helper()
	p := &processes{Cluster: harness.ForTest(t, binDir), t: t}
	p.Profile = "wan"
	p.check(p.Start(t.Context(), 3))
	return p
}

func (p *processes) check(err error) {
	p.t.Helper()
	must.NoError(p.t, err)
}

// dial returns a client that goes to one node first.
func (p *processes) dial(first int) *client.Client {
	p.t.Helper()
	c, err := p.Dial(first)
	p.check(err)
	p.t.Cleanup(func() { _ = c.Close() })
	return c
}

// names returns the names of nodes by their ids.
func (p *processes) names() map[string]string {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), wait.Scaled(time.Minute))
	defer cancel()
	reply, err := clusterpb.NewClusterClient(p.dial(0).Conn()).Members(ctx, &clusterpb.MembersRequest{})
	p.check(err)
	names := map[string]string{}
	for _, m := range reply.GetMembers() {
		names[m.GetNode().GetId()] = m.GetNode().GetName()
	}
	return names
}

// attach runs an instance of a new deployment.
func (p *processes) attach() {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), wait.Scaled(time.Minute))
	defer cancel()
	made, err := harness.RecordDeployment(ctx, p.dial(0).Conn(), &apppb.Ref{Project: "shop", App: "web", Workspace: "default"})
	p.check(err)
	var addrs []string
	for _, n := range p.Nodes {
		addrs = append(addrs, n.Addr)
	}
	runEntrypoint(p.t, addrs, p.CA, made.GetEntrypointToken(), "exec sleep 6000")
}

// home returns the instance and the number of the running node that is its home.
func (p *processes) home() (instance string, home int) {
	p.t.Helper()
	c, names := p.dial(0), p.names()
	instance, _ = homeOf(p.t, c, func(id string) bool {
		home = slices.IndexFunc(p.Nodes, func(n *harness.Node) bool { return n.Running() && n.Name == names[id] })
		return home >= 0
	})
	return instance, home
}

func TestExecSessionsWhenNodesAreKilled(t *testing.T) {
	t.Parallel()
	p := startProcesses(t)
	p.attach()
	restart := func(i int) { p.check(p.Nodes[i].Start(t.Context())) }

	instance, home := p.home()
	v := converse(t, p.dial((home+1)%3), instance)
	recorded(t, p.dial((home+1)%3), v.id, "the session to be recorded", func(s *execpb.Session) bool { return true })
	v.during(p.Nodes[home].Kill)
	_, next := p.home()
	if next == home {
		t.Fatalf("the instance is still at node %d", home)
	}
	restart(home)
	front := 3 - home - next
	other := converse(t, p.dial(front), instance)
	v.exchange(10)
	v.during(p.Nodes[front].Kill)
	other.exchange(10)
	restart(front)
	v.end()
	other.end()
	for _, id := range []string{v.id, other.id} {
		recorded(t, p.dial(next), id, "the end to be recorded", func(s *execpb.Session) bool { return s.GetExit() != nil && s.GetError() == "" })
	}
}
