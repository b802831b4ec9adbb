package lock

import (
	"encoding/pem"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
)

func TestEndpointsHaveEachAuthorityThatANodeMayUse(t *testing.T) {
	n := newNode(t, 0)
	first := string(n.Store.Read().Authority().GetCurrent().GetCertificate())
	n.Do(&commandpb.Command_AuthorityReplace{AuthorityReplace: &commandpb.AuthorityReplace{}})
	for i, want := range []string{first, "next" + first, "next"} {
		n.Lead(&commandpb.Command_AuthorityStep{AuthorityStep: &commandpb.AuthorityStep{
			Step: commandpb.AuthorityStep_Step(i + 1), Next: &commandpb.CA{Certificate: []byte("next")},
		}})
		_, bundle := Endpoints(n.Store.Read())
		var got strings.Builder
		for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
			got.Write(block.Bytes)
		}
		if got.String() != want {
			t.Errorf("after step %d: %s", i+1, bundle)
		}
	}
}

func TestMembersAreListedIfTheyHaveThePortAndThereIsADatabase(t *testing.T) {
	n := newNode(t, 0)
	lists := func(want string) {
		t.Helper()
		if got := n.post("", "cluster/member/list", `{}`); got.Body != want {
			t.Errorf("the members are %s, want %s", got.Body, want)
		}
	}
	lists(`{}`)
	row := proto.CloneOf(n.Store.Read().Node(n.NodeID))
	row.LockAddr = "[::1]:9802"
	n.Do(&commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: row}})
	lists(`{"members":[{"clientURLs":["https://[::1]:9802"]}]}`)
	n.Revoke(n.id)
	lists(`{}`)
}
