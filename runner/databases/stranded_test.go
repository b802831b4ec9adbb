package databases

import (
	"strings"
	"testing"

	"waypoint/api/databasepb"
	"waypoint/runner/databases/containers"
)

func TestADatabaseIsStrandedWithoutAPrimaryAndMostOfItsMachines(t *testing.T) {
	for _, c := range []struct {
		name, members, machines string
		primary, want           bool
	}{
		{"two machines were removed", "a b c", "a", false, true},
		{"two machines are down", "a b c", "a b:down c:down", false, true},
		{"the last member is the primary", "a b c", "a", true, false},
		{"two members are left", "a b c", "a b", false, false},
		{"a single member has crashed", "a", "a", false, false},
	} {
		pool := &containers.Pool{Swarm: "s"}
		for text := range strings.FieldsSeq(c.machines) {
			host, down := strings.CutSuffix(text, ":down")
			pool.Machines = append(pool.Machines, containers.Machine{ID: host, Host: host, Ready: !down})
		}
		placement := &databasepb.Placement{Swarm: "s"}
		for host := range strings.FieldsSeq(c.members) {
			placement.Members = append(placement.Members, &databasepb.Member{Machine: host, Host: host})
		}
		db := &databasepb.Database{Spec: &databasepb.Spec{Placement: placement}}
		former := &target{pool: pool, db: db, hadPrimary: c.primary}
		if got := former.isStranded(); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
