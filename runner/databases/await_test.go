package databases

import (
	"testing"
	"time"

	"waypoint/api/databasepb"
)

func TestAppsWaitOnlyBrieflyForTheLastMember(t *testing.T) {
	const none, primary, replica = databasepb.Role_ROLE_UNSPECIFIED, databasepb.Role_ROLE_PRIMARY, databasepb.Role_ROLE_REPLICA
	names := []string{"db-1", "db-2", "db-3"}
	statusWith := func(roles ...databasepb.Role) *databasepb.Status {
		s := &databasepb.Status{}
		for i, role := range roles {
			member := &databasepb.Member{Name: names[i]}
			s.Members = append(s.Members, &databasepb.MemberStatus{Member: member, Role: role, InstanceId: names[i]})
		}
		return s
	}
	for name, test := range map[string]struct {
		before, status          *databasepb.Status
		appsWait, atOnce, later bool
	}{
		"all serve":            {status: statusWith(primary, replica, replica), atOnce: true, later: true},
		"one is late":          {status: statusWith(replica, none, primary), appsWait: true, later: true},
		"no app waits":         {status: statusWith(primary, replica, none)},
		"there is no replica":  {status: statusWith(primary, none, none), appsWait: true},
		"there is no primary":  {status: statusWith(none, replica, replica), appsWait: true},
		"the primary is stale": {before: statusWith(primary), status: statusWith(primary, replica, replica), appsWait: true},
	} {
		wait := &startWait{before: test.before, names: names, appsWait: test.appsWait}
		now := time.Now()
		atOnce := wait.isOver(test.status, now)
		later := wait.isOver(test.status, now.Add(lastMemberLimit))
		if atOnce != test.atOnce || later != test.later {
			t.Errorf("%s: the wait is over at once: %t, and after the limit: %t", name, atOnce, later)
		}
	}
}
