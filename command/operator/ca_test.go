package operator_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/test/clitest"
)

const (
	listAuthorities  = "waypoint.cluster.Cluster/ListAuthorities"
	replaceAuthority = "waypoint.cluster.Cluster/ReplaceAuthority"
)

// authorities is an answer about one that is in use, and an old one that three clients pin.
func authorities(w *clitest.Fixture) *clusterpb.ListAuthoritiesResponse {
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(w.Now().Add(-d)) }
	return &clusterpb.ListAuthoritiesResponse{
		Authorities: []*clusterpb.Authority{
			{Fingerprint: "sha256:" + strings.Repeat("ab", 32), State: clusterpb.Authority_STATE_CURRENT, Since: ago(time.Hour)},
			{
				Fingerprint: "sha256:" + strings.Repeat("cd", 32), State: clusterpb.Authority_STATE_OLD, Since: ago(100 * time.Hour),
				Deployments: []*clusterpb.Instances{{App: &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}, DeploymentSequence: 3}},
				Runners:     []string{"build"},
				Users:       []*clusterpb.CommandLine{{User: "ann", LastSeen: ago(2 * time.Hour)}},
			},
		},
		Nodes: []*clusterpb.NodeAuthority{{Name: "n1"}, {Name: "n2"}},
	}
}

func TestAuthoritiesAreListedWithWhoPinsAnOldOne(t *testing.T) {
	w := newTestEnv(t)
	reply := authorities(w)
	w.Cluster.Answer(listAuthorities, reply)
	w.Prints(`
CERTIFICATE AUTHORITY                                                    STATE    SINCE
sha256:abababababababababababababababababababababababababababababababab  current  1h ago
sha256:cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd  old      4d ago

These pin an old one:
CLIENT      NAME         WORKSPACE  PINS                    LAST SEEN
deployment  shop/web v3  default    sha256:cdcdcdcdcdcd...  -
runner      build        -          sha256:cdcdcdcdcdcd...  -
user        ann          -          sha256:cdcdcdcdcdcd...  2h ago

To move them, deploy the apps again with "waypoint up", start the runners with the new one,
and tell the users to run:

    waypoint login -ca=sha256:abababababababababababababababababababababababababababababababab
`, "operator", "ca", "list")
	reply.Replacing, reply.Nodes[1].Error = true, "it does not respond"
	reply.Authorities = reply.GetAuthorities()[:1]
	w.Prints(`
CERTIFICATE AUTHORITY                                                    STATE    SINCE
sha256:abababababababababababababababababababababababababababababababab  current  1h ago

The leader is replacing it, and waits for these nodes. Start them, or remove them: n2

The users that have called n2 are not known: it does not respond.

No known client pins an old one.
`, "operator", "ca", "list")
}

func TestRotatingTheAuthorityNeedsConfirmation(t *testing.T) {
	w := newTestEnv(t)
	reply := authorities(w)
	reply.Authorities[1].Ends = true
	w.Cluster.Answer(listAuthorities, reply)
	w.Cluster.Answer(replaceAuthority, &clusterpb.ReplaceAuthorityResponse{})
	w.Fails(cli.ExitUsage, "pass -auto-approve", "operator", "ca", "rotate")
	if slices.Contains(w.Cluster.Calls, replaceAuthority) {
		t.Error("it was replaced without confirmation")
	}
	w.Prints(`
These pin the present certificate authority or an older one. They keep working:
CLIENT      NAME         WORKSPACE  PINS                    LAST SEEN
deployment  shop/web v3  default    sha256:cdcdcdcdcdcd...  -
runner      build        -          sha256:cdcdcdcdcdcd...  -
user        ann          -          sha256:cdcdcdcdcdcd...  2h ago

Except for those that pin sha256:cdcdcdcdcdcd...: it is the oldest one, and ends now. Move them first.

The leader is replacing the certificate authority. "waypoint operator ca list" shows when it is done, and what to do then.
`, "operator", "ca", "rotate", "-yes")
}

func TestACompromisedNodeIsRemovedAfterConfirmation(t *testing.T) {
	const remove = "waypoint.cluster.Cluster/RemoveNode"
	w := newTestEnv(t)
	w.Cluster.Answer(listAuthorities, authorities(w))
	w.Cluster.Answer(remove, &clusterpb.RemoveNodeResponse{Node: &clusterpb.Node{Id: idB, Name: "n2"}})
	w.Fails(cli.ExitUsage, "pass -auto-approve", "operator", "raft", "remove-peer", "n2", "-compromised")
	if slices.Contains(w.Cluster.Calls, remove) {
		t.Error("it was removed without confirmation")
	}
	code, out, _ := w.Run("operator", "raft", "remove-peer", "n2", "-compromised", "-yes")
	asked, ok := w.Cluster.Requests[len(w.Cluster.Requests)-1].(*clusterpb.RemoveNodeRequest)
	if code != 0 || !ok || !asked.GetCompromised() || !strings.Contains(out, "shop/web v3") || !strings.Contains(out, "turn its machine off") {
		t.Errorf("exit code %d, asked %v, printed:\n%s", code, asked, out)
	}
}
