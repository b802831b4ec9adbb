package operator_test

import (
	"slices"
	"testing"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/errs"
)

// The request must use the node's id: a retry after a lost response would no longer
// find the name.
func TestRemovePeerSendsID(t *testing.T) {
	const members, remove = "waypoint.cluster.Cluster/Members", "waypoint.cluster.Cluster/RemoveNode"
	w := newTestEnv(t)
	node := &clusterpb.Node{Id: idB, Name: "n2"}
	w.Cluster.Answer(members, &clusterpb.MembersResponse{Members: []*clusterpb.Member{{Node: &clusterpb.Node{Id: idA, Name: "n1"}}, {Node: node}}})
	w.Cluster.Answer(remove, &clusterpb.RemoveNodeResponse{Node: node})
	said := "Removed node n2 (" + idB + "). A new node can use its name.\n"
	w.Prints(said, "operator", "raft", "remove-peer", "n2")
	w.Prints(said, "operator", "raft", "remove-peer", idB, "-force")
	var asked []*clusterpb.RemoveNodeRequest
	for _, m := range w.Cluster.Requests {
		if r, ok := m.(*clusterpb.RemoveNodeRequest); ok {
			asked = append(asked, r)
		}
	}
	if len(asked) != 2 || asked[0].GetNode() != idB || asked[0].GetForce() || asked[1].GetNode() != idB || !asked[1].GetForce() {
		t.Errorf("asked %v", asked)
	}

	// On a retry, the node may already be gone from the list.
	w.Cluster.Answer(remove, &clusterpb.RemoveNodeResponse{Node: &clusterpb.Node{Id: idB}})
	w.Prints(said, "operator", "raft", "remove-peer", "n2")

	// The removal also works without the list.
	w.Cluster.Refuse(members, errs.Unavailable, "no list")
	w.Cluster.Refuse(remove, errs.Conflict, "without node n3, 1 of 2 voters would answer and 2 are needed")
	w.Fails(cli.ExitFailure, "2 are needed", "operator", "raft", "remove-peer", "n3")
	if n := len(w.Cluster.Calls); !slices.Contains(w.Cluster.Calls[n-2:], remove) {
		t.Errorf("called %v", w.Cluster.Calls)
	}
}
