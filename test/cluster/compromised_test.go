package cluster

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/projectpb"
)

// replaced waits until the leader has replaced the certificate authority.
func (g *group) replaced(api clusterpb.ClusterClient) *clusterpb.ListAuthoritiesResponse {
	g.t.Helper()
	var last *clusterpb.ListAuthoritiesResponse
	eventually(g.t, "the certificate authority to be replaced", func() bool {
		reply, err := api.ListAuthorities(g.context(time.Minute), &clusterpb.ListAuthoritiesRequest{})
		last = reply
		return err == nil && !reply.GetReplacing() && len(reply.GetAuthorities()) > 1
	})
	return last
}

// An instance that pins the old authority, a session in it and changes continue while a node is shut out.
func TestACompromisedNodeIsShutOutWhileEverythingRuns(t *testing.T) {
	t.Parallel()
	g := startInstanceGroup(t, 3)
	instance, home := g.home()
	other := (home + 1) % 3
	// The command line sends the ID too. The call may be repeated after its effect, when the name has become free.
	removed := g.Nodes[(home+2)%3].Info().NodeID
	c := g.dial(other, g.Token)
	api := clusterpb.NewClusterClient(c.Conn())
	v := converse(t, c, instance)
	var reply *clusterpb.ListAuthoritiesResponse
	v.during(func() {
		if _, err := api.RemoveNode(g.context(time.Minute), &clusterpb.RemoveNodeRequest{Node: removed, Compromised: true}); err != nil {
			t.Error(err)
			return
		}
		done := make(chan struct{})
		changes := make(chan error, 1)
		go func() { changes <- g.change(other, done) }()
		reply = g.replaced(api)
		close(done)
		if err := <-changes; err != nil {
			t.Errorf("a change failed meanwhile: %v", err)
		}
	})
	v.end()
	if t.Failed() {
		return
	}

	current, old := reply.GetAuthorities()[0], reply.GetAuthorities()[1]
	if old.GetFingerprint() != g.CA || len(old.GetDeployments()) != 1 || len(current.GetDeployments()) != 0 {
		t.Errorf("who pins what: %v", reply)
	}
	for _, i := range []int{home, other} {
		if got := g.Nodes[i].Info().CAFingerprint; got != current.GetFingerprint() {
			t.Errorf("%s tells new clients to pin %s", g.Nodes[i].Name, got)
		}
	}
	if again, _ := g.home(); again != instance {
		t.Errorf("the instance %s became %s", instance, again)
	}
}

// change makes changes through a node until done is closed, and returns the first error.
func (g *group) change(node int, done <-chan struct{}) error {
	api := projectpb.NewProjectServiceClient(g.dial(node, g.Token).Conn())
	for i := 0; ; i++ {
		select {
		case <-done:
			return nil
		case <-time.After(50 * time.Millisecond):
		}
		name := fmt.Sprintf("p%d", i%20)
		if _, err := api.ApplyProject(g.context(time.Minute), &projectpb.ApplyProjectRequest{Name: name, Apps: []string{"web"}}); err != nil {
			return err
		}
	}
}
