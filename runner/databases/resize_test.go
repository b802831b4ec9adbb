package databases

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/runner/databases/containers"
)

// onFive returns a new database of a cluster with the servers a to e.
func onFive() *target {
	t := &target{
		Job:   &Job{Output: io.Discard, Servers: []string{"10.0.0.1:9701"}},
		db:    &databasepb.Database{App: &apppb.Ref{App: "db"}, Spec: &databasepb.Spec{}},
		pool:  &containers.Pool{Swarm: "s"},
		hosts: &databasepb.Hosts{ToleratedFailures: 2},
	}
	for name := range strings.SplitSeq("abcde", "") {
		t.pool.Machines = append(t.pool.Machines, containers.Machine{ID: name, Host: name, Ready: true})
		t.hosts.Machines = append(t.hosts.Machines, &databasepb.Host{Name: name})
	}
	return t
}

func TestNewMembersAreSpreadOverFiveMachines(t *testing.T) {
	optOut := func(db *target) { db.db.Spec.WantedMembers = new(uint32(3)) }
	for name, c := range map[string]struct {
		change func(*target)
		want   string
		sync   uint32
	}{
		"by default":           {func(*target) {}, "abcd", 2},
		"three by choice":      {optOut, "abc", 0},
		"not first on a spare": {func(db *target) { db.spare = "a" }, "bcde", 2},
		"two have failed":      {func(db *target) { db.hosts.Machines[0].Failed, db.hosts.Machines[2].Failed = true, true }, "bde", 0},
		"beside another database": {func(db *target) {
			optOut(db)
			for _, host := range db.hosts.Machines[:3] {
				host.Members = 1
			}
		}, "dea", 0},
		"in zones": {func(db *target) {
			optOut(db)
			for i, zone := range strings.Split("xxyyz", "") {
				db.hosts.Machines[i].Zone = zone
			}
		}, "ace", 0},
	} {
		db := onFive()
		c.change(db)
		p, err := db.place(nil, int(db.db.GetSpec().GetWantedMembers()))
		got := ""
		for _, m := range p.GetMembers() {
			got += m.GetHost()
		}
		if err != nil || got != c.want || p.GetSyncReplicas() != c.sync {
			t.Errorf("%s: the members are on %s with %d in sync (%v), want %s with %d", name, got, p.GetSyncReplicas(), err, c.want, c.sync)
		}
	}
}

// The members on a, b and so on are the Primary, a Synchronous replica, a Replica, Copying data, on a machine that has
// Failed, or on one that is Given up.
func TestAMemberIsAddedBeforeOneIsDropped(t *testing.T) {
	roles := map[rune]databasepb.Role{
		'P': databasepb.Role_ROLE_PRIMARY, 'S': databasepb.Role_ROLE_SYNC_REPLICA, 'R': databasepb.Role_ROLE_REPLICA,
	}
	for _, c := range []struct {
		members string
		wanted  uint32
		want    string
	}{
		{"PSSR", 0, "nothing"},
		{"PSR", 0, "add"},
		{"PSR", 3, "nothing"},
		{"PSSF", 0, "nothing"},
		{"PSSG", 0, "add"},
		{"PSSGC", 0, "nothing"},
		{"PSSGR", 0, "drop d"},
		{"PSGGS", 0, "drop c"},
		{"PFF", 3, "add"},
		{"PSRS", 3, "drop c"},
		{"PSSF", 3, "nothing"},
	} {
		db := onFive()
		db.db.Spec.WantedMembers = &c.wanted
		status := &databasepb.Status{}
		for i, state := range c.members {
			host := db.hosts.Machines[i]
			host.Failed, host.GivenUp = state == 'F' || state == 'G', state == 'G'
			member := &databasepb.Member{Name: fmt.Sprint("db-", i+1), Host: host.GetName()}
			status.Members = append(status.Members, &databasepb.MemberStatus{Member: member, Role: roles[state], InstanceId: member.GetName()})
		}

		got := "nothing"
		if step := db.nextResize(status); step.adds {
			got = "add"
		} else if step.drop != nil {
			got = "drop " + step.drop.GetHost()
		}
		if got != c.want {
			t.Errorf("with the members %s, of which %d are wanted, the next step is %s, want %s", c.members, c.wanted, got, c.want)
		}
	}
}
