package members

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"waypoint/api/databasepb"
)

// statusOf returns a database with a member for each word. The members are db-1 on the machine a, db-2 on b, and so on.
func statusOf(engine, words string) *databasepb.Status {
	status := &databasepb.Status{Database: &databasepb.Database{Spec: &databasepb.Spec{Engine: engine}}}
	for i, word := range strings.Fields(words) {
		m := map[string]*databasepb.MemberStatus{
			"primary":  {Role: databasepb.Role_ROLE_PRIMARY, InstanceId: "i"},
			"sync":     {Role: databasepb.Role_ROLE_SYNC_REPLICA, InstanceId: "i"},
			"replica":  {Role: databasepb.Role_ROLE_REPLICA, InstanceId: "i"},
			"behind":   {Role: databasepb.Role_ROLE_REPLICA, InstanceId: "i", LagBytes: 1 << 30},
			"draining": {Role: databasepb.Role_ROLE_REPLICA, InstanceId: "i", Draining: true},
			"starting": {State: "starting", InstanceId: "i"},
			"moving":   {State: "not connected", Unconfirmed: true},
			"down":     {State: "down"},
		}[word]
		m.Member = &databasepb.Member{Name: fmt.Sprint("db-", i+1), Host: string(rune('a' + i))}
		status.Members = append(status.Members, m)
	}
	return status
}

func TestWhatADrainWaitsFor(t *testing.T) {
	for _, c := range []struct{ engine, members, want string }{
		{"postgres", "primary sync replica", "the primary db-1 hands over to a replica"},
		{"postgres", "primary sync behind", "the replicas of the primary db-1 are not ready to take over"},
		{"postgres", "primary replica replica", "the replicas of the primary db-1 are not ready to take over"},
		{"postgres", "primary moving moving", "the replicas of the primary db-1 are not ready to take over"},
		{"postgres", "primary sync down", "the primary db-1 hands over to a replica"},
		{"postgres", "starting starting replica", "it has no primary yet"},
		{"postgres", "starting primary replica", "no replica other than db-1 is in sync yet"},
		{"postgres", "sync primary replica", "no replica other than db-1 is in sync yet"},
		{"postgres", "draining primary sync", ""},
		{"postgres", "down starting starting", ""},
		{"postgres", "sync primary down", ""},
		{"postgres", "primary down down", ""},
		{"postgres", "primary", ""},
		{"redis", "primary replica replica", "the primary db-1 hands over to a replica"},
		{"redis", "replica primary starting", "no replica other than db-1 is in sync yet"},
		{"redis", "replica primary replica", ""},
	} {
		status := statusOf(c.engine, c.members)
		if got := leaving(status, status.Members[0]); got != c.want {
			t.Errorf("%s with %s: got %q, want %q", c.engine, c.members, got, c.want)
		}
	}
}

func TestAFormerPrimaryRejoinsBeforeItStops(t *testing.T) {
	for members, want := range map[string]string{
		"starting primary sync": "db-1 does not follow the primary yet",
		"replica primary sync":  "",
		"down primary sync":     "",
		"starting":              "",
	} {
		status := statusOf("postgres", members)
		if got := rejoining(status, status.Members[0]); got != want {
			t.Errorf("%s: got %q, want %q", members, got, want)
		}
	}
}

func TestWhatAResumeWaitsFor(t *testing.T) {
	for members, want := range map[string]string{
		"down primary sync":       "db-1 does not serve yet (down)",
		"draining primary sync":   "db-1 is not ready to take over yet",
		"behind primary sync":     "db-1 catches up",
		"replica primary replica": "no replica is in sync yet",
		"replica primary sync":    "",
		"sync primary down":       "",
		"primary":                 "",
	} {
		status := statusOf("postgres", members)
		if got := returning(status, status.Members[0]); got != want {
			t.Errorf("%s: got %q, want %q", members, got, want)
		}
	}
}

func TestAMemberLeavesOnlyADatabaseThatStillConfirmsWrites(t *testing.T) {
	words := []string{"primary", "sync", "replica", "behind", "draining", "starting", "moving"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		a, b, c := words[random.IntN(len(words))], words[random.IntN(len(words))], words[random.IntN(len(words))]
		status := statusOf("postgres", a+" "+b+" "+c)
		othersConfirm := b+c == "primarysync" || b+c == "syncprimary"
		hasTwoPrimaries := a == "primary" && (b == "primary" || c == "primary")
		mayLeave := leaving(status, status.Members[0]) == ""
		if mayLeave != othersConfirm && !hasTwoPrimaries {
			t.Fatalf("%s %s %s: may leave: %t", a, b, c, mayLeave)
		}
	}
}

func TestNeedsRepair(t *testing.T) {
	const unknown = -1
	for _, c := range []struct {
		name, members, hosts string
		wanted               int
		want                 bool
	}{
		{"complete", "a b c", "a b c d", 0, false},
		{"a machine was removed", "a b c", "a b", unknown, true},
		{"all were removed", "a b c", "d e f", 0, false},
		{"a third machine", "a", "a b c", 0, true},
		{"only a second one", "a", "a b", 0, false},
		{"one by choice", "a", "a b c", 1, false},
		{"one, perhaps by choice", "a", "a b c", unknown, false},
		{"a successor", "a b", "a b d", 3, true},
		{"five servers", "a b c", "a b c d e", 0, true},
		{"three by choice among five", "a b c", "a b c d e", 3, false},
		{"four among five", "a b c d", "a b c d e", 0, false},
		{"four, and then three by choice", "a b c d", "a b c d e", 3, true},
	} {
		spec := &databasepb.Spec{Placement: &databasepb.Placement{Swarm: "s"}}
		if c.wanted != unknown {
			spec.WantedMembers = new(uint32(c.wanted))
		}
		for host := range strings.FieldsSeq(c.members) {
			spec.Placement.Members = append(spec.Placement.Members, &databasepb.Member{Host: host})
		}
		db := &databasepb.Database{State: databasepb.State_STATE_READY, Spec: spec}
		hosts := strings.Fields(c.hosts)
		tolerated := (len(hosts) - 1) / 2
		if got := NeedsRepair(db, hosts, tolerated); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
		db.State = databasepb.State_STATE_CREATING
		if NeedsRepair(db, hosts, tolerated) {
			t.Errorf("%s: a database without data needs a repair", c.name)
		}
	}
}
