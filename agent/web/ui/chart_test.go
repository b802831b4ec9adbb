package ui

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/runnerpb"
	"waypoint/test/must"
)

func TestLinesAreInTheLanesOfTheirServers(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	at := func(minutes int) *timestamppb.Timestamp {
		return timestamppb.New(now.Add(-time.Duration(minutes) * time.Minute))
	}
	members := []*clusterpb.Member{{Node: &clusterpb.Node{Id: "a", Name: "n1"}}, {Node: &clusterpb.Node{Id: "b", Name: "n2"}}}
	attached := deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	instances := []*deploymentpb.Instance{ // the newest comes first
		{Id: "moved", App: web, NodeId: "b", State: attached, StartedAt: at(50),
			Homes: []*deploymentpb.Home{{NodeId: "a", Since: at(50)}, {NodeId: "b", Since: at(20)}}},
		{Id: "still", App: web, NodeId: "a", State: attached, StartedAt: at(55)},
		{Id: "ended", App: web, NodeId: "gone", State: deploymentpb.InstanceState_INSTANCE_STATE_EXITED, StartedAt: at(58), ChangedAt: at(30)},
		{Id: "old", App: web, NodeId: "a", State: deploymentpb.InstanceState_INSTANCE_STATE_EXITED, StartedAt: at(90), ChangedAt: at(70)},
	}
	c := newChart(&view{now: now}, web, time.Hour, members, instances, nil)
	if len(c.Lines) != 3 || len(c.Lanes) != 3 || c.Lanes[2].Name != "Removed server" {
		t.Fatalf("lanes %+v, lines %+v", c.Lanes, c.Lines)
	}
	for i, lanes := range [][]int{{2}, {0}, {0, 1}} { // of the instances, oldest first
		for n, lane := range lanes {
			end := append(c.Lanes, c.Lanes[0])[lane+1].Y
			if lane == 2 {
				end = c.Bottom
			}
			if s := c.Lines[i].Stays; len(s) != len(lanes) || s[n].Y <= c.Lanes[lane].Y || s[n].Y >= end {
				t.Errorf("the stays of line %d are %+v, want one in lane %+v", i, s, c.Lanes[lane])
			}
		}
	}
}

func TestQuorumSaysHowManyServersCanBeLost(t *testing.T) {
	for _, tt := range []struct {
		voters, up int
		kind       string
	}{{3, 3, "ok"}, {3, 2, "warning"}, {3, 1, "failure"}, {5, 4, "warning"}, {1, 1, "ok"}} {
		var members []*clusterpb.Member
		for i := range tt.voters {
			gossip := "dead"
			if i < tt.up {
				gossip = "alive"
			}
			members = append(members, &clusterpb.Member{Gossip: gossip, Suffrage: "voter"})
		}
		if got := quorum(members); got.Kind != tt.kind {
			t.Errorf("%d of %d: %+v", tt.up, tt.voters, got)
		}
	}
}

func TestTheClusterPageHasEachServer(t *testing.T) {
	templates, err := newPageTemplates()
	must.NoError(t, err)
	silent := &clusterpb.Member{Node: &clusterpb.Node{Name: "n1"}, Gossip: "dead", Suffrage: "voter"}
	behind := &clusterpb.Member{Node: &clusterpb.Node{Name: "n2"}, Gossip: "alive", Suffrage: "voter", AppliedIndex: 10, Archives: &clusterpb.ArchiveStatus{Error: "disk full"}}
	page := &clusterPage{Servers: []server{{Member: silent, newest: 5000}, {Member: behind, newest: 5000}}, Runners: []runner{{&runnerpb.Runner{Name: "build", Labels: map[string]string{"zone": "a"}}}}}
	v := &view{conn: &calls{}, User: &authpb.WhoAmIResponse{Role: authpb.Role_ROLE_VIEWER}}
	var out strings.Builder
	must.NoError(t, templates.execute(&out, "cluster", "live", content{v, page}))
	for _, text := range []string{"Does not respond", "Not known", "4990 entries behind", "Failed: disk full", "zone=a", "Admins can also check"} {
		if !strings.Contains(out.String(), text) {
			t.Errorf("%q is missing:\n%s", text, out.String())
		}
	}
}
