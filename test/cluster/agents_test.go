package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent"
	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/client"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/testcluster"
)

// group is a cluster of agents in this process.
type group struct {
	*testcluster.Cluster
	t *testing.T
}

// startGroup runs n agents until the test ends and waits until all vote.
func startGroup(t *testing.T, n int) *group {
	t.Helper()
	return startConfigured(t, n, agent.Config{})
}

// startConfigured is startGroup for agents with a configuration.
func startConfigured(t *testing.T, n int, cfg agent.Config) *group {
	t.Helper()
	out := newTestWriter(t)
	g := &group{t: t, Cluster: &testcluster.Cluster{Dir: t.TempDir(), Config: cfg, Logger: func(name string) hclog.Logger {
		return hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Warn, Output: out})
	}}}
	t.Cleanup(func() { _ = g.Stop() })
	g.check(g.Start(t.Context(), n))
	return g
}

func (g *group) check(err error) {
	g.t.Helper()
	must.NoError(g.t, err)
}

// testWriter hands log lines to the test, and drops those of library goroutines
// that outlive it.
type testWriter struct {
	mu sync.Mutex
	t  *testing.T // nil once the test is over
}

func newTestWriter(t *testing.T) *testWriter {
	w := &testWriter{t: t}
	t.Cleanup(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.t = nil
	})
	return w
}

func (w *testWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.t != nil {
		w.t.Helper()
		w.t.Logf("%s", p)
	}
	return len(p), nil
}

// dial returns a client that uses the i-th node only.
func (g *group) dial(i int, token string) *client.Client {
	g.t.Helper()
	return g.dialAddrs([]string{g.Nodes[i].Info().Addr}, token)
}

func (g *group) dialAddrs(addrs []string, token string) *client.Client {
	g.t.Helper()
	c, err := g.Dial(token, addrs...)
	g.check(err)
	g.t.Cleanup(func() { _ = c.Close() })
	return c
}

// newToken makes a token of the kind and returns its text and id.
func (g *group) newToken(kind authpb.TokenKind) (text, id string) {
	g.t.Helper()
	reply, err := token.Create(g.context(time.Minute), authpb.NewAuthClient(g.dial(0, g.Token).Conn()), &authpb.CreateTokenRequest{Kind: kind, Subject: "test"})
	g.check(err)
	return reply.GetText(), reply.GetToken().GetId()
}

// context ends after limit or with the test.
func (g *group) context(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(g.t.Context(), wait.Scaled(limit))
	g.t.Cleanup(cancel)
	return ctx
}

// restart starts the stopped i-th node again from its data directory.
func (g *group) restart(i int) {
	g.t.Helper()
	g.check(g.Restart(g.t.Context(), i, "", ""))
	g.check(g.Nodes[i].AwaitReady(g.t.Context()))
}

func (g *group) api(i int) clusterpb.ClusterClient {
	return clusterpb.NewClusterClient(g.dial(i, g.Token).Conn())
}

// leader returns the position of the member that leads.
func (g *group) leader() int {
	g.t.Helper()
	members := clusterpb.NewClusterClient(g.dial(0, g.Token).Conn())
	at := -1
	eventually(g.t, "a leader", func() bool {
		reply, err := members.Members(g.context(10*time.Second), &clusterpb.MembersRequest{})
		if err != nil {
			return false
		}
		for _, listed := range reply.GetMembers() {
			for i, m := range g.Nodes {
				if listed.GetLeader() && m.Info().NodeID == listed.GetNode().GetId() {
					at = i
				}
			}
		}
		return at >= 0
	})
	return at
}

// eventually is wait.For for conditions that call the cluster: it asks less often.
func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	err := harness.Until(t.Context(), 2*time.Minute, func() error {
		if !done() {
			return errors.New("timed out waiting for " + what)
		}
		return nil
	})
	must.NoError(t, err)
}
