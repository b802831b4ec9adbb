package databases

import (
	"testing"

	"waypoint/api/databasepb"
)

func TestTheMemberWithTheMostDataGoesOn(t *testing.T) {
	status := &databasepb.Status{Members: []*databasepb.MemberStatus{
		{Member: &databasepb.Member{Name: "earlier timeline"}, InstanceId: "1", Timeline: 1},
		{Member: &databasepb.Member{Name: "behind"}, InstanceId: "2", Timeline: 2, LagBytes: 90},
		{Member: &databasepb.Member{Name: "not connected"}, Timeline: 2},
		{Member: &databasepb.Member{Name: "newest"}, InstanceId: "3", Timeline: 2, LagBytes: 10},
	}}
	var members []*databasepb.Member
	for _, m := range status.GetMembers() {
		members = append(members, m.GetMember())
	}

	if got := newestMember(status, members).GetName(); got != "newest" {
		t.Errorf("%q goes on, want the newest", got)
	}
	if got := newestMember(status, members[2:3]); got != nil {
		t.Errorf("%v goes on, want none that is not connected", got)
	}
}
