package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/configpb"
	"waypoint/api/entrypointpb"
	"waypoint/errs"
	"waypoint/test/sessiontest"
	"waypoint/version"
)

// greeting returns the variable as the i-th node has it.
func (g *group) greeting(i int) string {
	g.t.Helper()
	reply, err := configpb.NewConfigClient(g.dial(i, g.Token).Conn()).Get(g.context(time.Minute), &configpb.GetRequest{Name: "GREETING"})
	g.check(err)
	if len(reply.GetVariables()) != 1 {
		return ""
	}
	return reply.GetVariables()[0].GetValue()
}

func (g *group) setGreeting(value string) {
	g.t.Helper()
	_, err := configpb.NewConfigClient(g.dial(0, g.Token).Conn()).Set(g.context(time.Minute), &configpb.SetRequest{
		Changes: []*configpb.Change{{Scope: &configpb.Scope{}, Name: "GREETING", Value: value}},
	})
	g.check(err)
}

// restoreFrom sends an archive to the i-th node.
func (g *group) restoreFrom(i int, data []byte) error {
	g.t.Helper()
	stream, err := g.api(i).RestoreSnapshot(g.context(time.Minute))
	g.check(err)
	g.check(stream.Send(&clusterpb.RestoreSnapshotRequest{Data: data}))
	_, err = stream.CloseAndRecv()
	return err
}

// A restore sets the configuration back on all nodes, also on one that is down. An instance of
// a deployment that is newer than the archive stays connected, and revoked tokens stay so.
func TestRunningClusterIsSetBackToAnArchive(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	eventually(t, "the newest node protocol", func() bool {
		reply, err := g.api(0).Members(g.context(time.Minute), &clusterpb.MembersRequest{})
		return err == nil && reply.GetActiveNodeVersion() == version.Ranges().GetNode().GetCurrent()
	})
	revoked, id := g.newToken(authpb.TokenKind_TOKEN_KIND_USER)
	g.setGreeting("old")
	path := filepath.Join(g.Dir, "saved")
	g.save(0, path)
	saved, err := os.ReadFile(path)
	g.check(err)

	g.setGreeting("new")
	_, err = authpb.NewAuthClient(g.dial(0, g.Token).Conn()).RevokeToken(g.context(time.Minute), &authpb.RevokeTokenRequest{Id: id})
	g.check(err)
	instance := sessiontest.Attach(t, g.dial(1, g.entrypointToken("shop")).Conn(), &entrypointpb.Hello{})
	instance.Welcome()
	if vars, _ := instance.Config(); vars["GREETING"] != "new" {
		t.Errorf("the instance begins with %v", vars)
	}
	g.check(g.Nodes[2].Stop())

	damaged := bytes.Clone(saved)
	damaged[len(damaged)/2]++
	if err := g.restoreFrom(1, damaged); !errs.Is(err, errs.Invalid) || g.greeting(1) != "new" {
		t.Errorf("a damaged archive: %v", err)
	}
	g.check(g.restoreFrom(1, saved))
	if vars, _ := instance.Config(); vars["GREETING"] != "old" {
		t.Errorf("the instance gets %v", vars)
	}
	g.restart(2)
	if got := g.greeting(2); got != "old" {
		t.Errorf("the node that was down has %q", got)
	}
	if _, err := authpb.NewAuthClient(g.dial(0, revoked).Conn()).WhoAmI(g.context(time.Minute), &authpb.WhoAmIRequest{}); !errs.Is(err, errs.Unauthenticated) {
		t.Errorf("the revoked token: %v", err)
	}
}
