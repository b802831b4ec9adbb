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

// Machines are written as "host", "host:down" or "host:new", which has joined again with another ID.
func TestMembersStayWithTheirData(t *testing.T) {
	for _, c := range []struct {
		name, had, machines string
		wanted              int
		want                string
	}{
		{"one machine", "", "a", 0, "a"},
		{"two machines", "", "b a", 0, "b"},
		{"four machines", "", "d a b c", 0, "d a b"},
		{"one of three is down", "", "a b c:down", 0, "a"},
		{"one by choice", "", "a b c", 1, "a"},
		{"three by choice", "", "a b", 3, "3 members need as many machines"},
		{"growth", "b", "a b c", 0, "b a c"},
		{"no shrinking", "a b c", "a b c", 1, "cannot become fewer"},
		{"down, beside a free one", "a b c", "d a:down b c", 0, "a b c"},
		{"drained, and three are wanted", "a b c", "a:down b c", 3, "a b c"},
		{"gone, beside a free one", "a b c", "b c d", 0, "d b c"},
		{"gone, without one", "a b c", "b c", 0, "a b c"},
		{"rebuilt", "a b c", "b a:down a:new c d", 0, "a:new b c"},
		{"the only one is gone", "a", "b c d", 0, "its data is on a"},
	} {
		pool, old := &containers.Pool{Swarm: "s"}, &databasepb.Placement{Swarm: "s"}
		for text := range strings.FieldsSeq(c.machines) {
			host, state, _ := strings.Cut(text, ":")
			pool.Machines = append(pool.Machines, containers.Machine{ID: strings.TrimSuffix(text, ":down"), Host: host, Ready: state != "down"})
		}
		for host := range strings.FieldsSeq(c.had) {
			old.Members = append(old.Members, &databasepb.Member{Name: fmt.Sprint("db-", len(old.Members)+1), Machine: host, Host: host})
		}
		job := &Job{Output: io.Discard, Servers: []string{"10.0.0.1:9701"}}
		p, err := (&target{Job: job, pool: pool, db: &databasepb.Database{App: &apppb.Ref{App: "db"}}}).place(old, c.wanted)
		var got []string
		for _, m := range p.GetMembers() {
			got = append(got, m.GetMachine())
		}
		if err == nil && strings.Join(got, " ") != c.want || err != nil && (len(c.want) < 12 || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestARepairReusesTheNameOfTheMemberThatItDrops(t *testing.T) {
	pool := &containers.Pool{Swarm: "s", Machines: []containers.Machine{
		{ID: "b", Host: "b"}, {ID: "c", Host: "c", Ready: true}, {ID: "d", Host: "d", Ready: true},
	}}
	old := &databasepb.Placement{Swarm: "s"}
	for i, host := range []string{"a", "b", "c"} {
		old.Members = append(old.Members, &databasepb.Member{Name: fmt.Sprint("db-", i+1), Machine: host, Host: host})
	}
	job := &Job{Output: io.Discard, Servers: []string{"10.0.0.1:9701"}}
	db := &target{Job: job, pool: pool, db: &databasepb.Database{App: &apppb.Ref{App: "db"}}}
	p, err := db.place(db.withoutLost(old), 0)
	var got []string
	for _, m := range p.GetMembers() {
		got = append(got, m.GetName()+" on "+m.GetHost())
	}
	if err != nil || strings.Join(got, ", ") != "db-1 on d, db-2 on b, db-3 on c" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestAReplacementHasAsManyMembersWhileAMachineIsDown(t *testing.T) {
	old := &databasepb.Placement{Swarm: "s"}
	for _, host := range []string{"a", "b", "c"} {
		old.Members = append(old.Members, &databasepb.Member{Machine: host, Host: host})
	}
	for hosts, want := range map[string]string{"cab": "cba", "cabd": "cbd", "cb": "cb"} {
		pool := &containers.Pool{Swarm: "s"}
		for host := range strings.SplitSeq(hosts, "") {
			pool.Machines = append(pool.Machines, containers.Machine{ID: host, Host: host, Ready: host != "a"})
		}
		job := &Job{Output: io.Discard, Servers: []string{"10.0.0.1:9701"}}
		sibling := &target{Job: job, pool: pool, db: &databasepb.Database{Spec: &databasepb.Spec{}}}
		err := sibling.placeBeside(&target{db: &databasepb.Database{Spec: &databasepb.Spec{Placement: old}}})
		got := ""
		for _, m := range sibling.db.GetSpec().GetPlacement().GetMembers() {
			got += m.GetHost()
		}
		if err != nil || got != want {
			t.Errorf("with the machines %s: got %s and %v, want %s", hosts, got, err, want)
		}
	}
}
