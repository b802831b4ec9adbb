package membership

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"waypoint/cluster/raftnet"
)

func TestNoServerIsRemovedThatTheQuorumNeeds(t *testing.T) {
	t.Parallel()
	servers := map[string]raft.Server{}
	for _, id := range []string{"a", "b", "c", "d", "e"} {
		servers[id] = raftnet.Server(id, raft.Voter)
	}
	servers["n"] = raftnet.Server("n", raft.Nonvoter)
	for _, tt := range []struct {
		up   string
		id   string
		want bool
	}{
		{"abcd", "e", true},
		{"abc", "e", true},
		{"ab", "e", false},
		{"a", "n", true},
	} {
		got := quorumWithout(servers[tt.id], servers, func(id string) bool { return strings.Contains(tt.up, id) })
		if got != tt.want {
			t.Errorf("with %s up, there is a quorum without %s: %v", tt.up, tt.id, got)
		}
	}
}
