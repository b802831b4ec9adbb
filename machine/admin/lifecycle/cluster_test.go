package lifecycle

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
)

func now() time.Time { return time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC) }

func ago(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now().Add(-d)) }

func build(release string) *versionpb.Build { return &versionpb.Build{Release: release, Commit: "abc"} }

func ref(name string) *apppb.Ref { return &apppb.Ref{Project: "shop", App: name, Workspace: "default"} }

// three returns a healthy cluster of release 0.3.0 with the machines a, b and c. The machine a leads, and answers.
func three() *Cluster {
	c := &Cluster{}
	for i, name := range []string{"a", "b", "c"} {
		addr := "10.0.0." + string(rune('1'+i))
		c.addWorker(name)
		c.Machine(name).Machine.Server = name
		c.Machine(name).Machine.Addr = addr
		c.Runner(name).SwarmRole = runnerpb.SwarmRole_SWARM_ROLE_MANAGER
		c.Members = append(c.Members, &clusterpb.Member{
			Node:   &clusterpb.Node{Id: "id-" + name, Name: name, Addr: addr + ":9701", Build: build("0.3.0")},
			Gossip: "alive", Suffrage: "voter", Leader: i == 0, Self: i == 0,
		})
	}
	return c
}

func (c *Cluster) addWorker(name string) {
	m := &machinepb.Machine{Name: name, Ssh: "root@" + name, Facts: &machinepb.Facts{Build: build("0.3.0")}}
	c.Machines = append(c.Machines, &machinepb.Status{Machine: m, Registered: true, Up: true})
	c.Runners = append(c.Runners, &runnerpb.Runner{
		Host: name, State: runnerpb.State_STATE_ATTACHED, SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_WORKER,
		Build: build("0.3.0"),
	})
}

func (c *Cluster) switchOff(names ...string) {
	for _, name := range names {
		c.Machine(name).Up = false
		c.Member(name).Gossip = "dead"
		c.Runner(name).State = runnerpb.State_STATE_LOST
	}
}

// addVolume adds the volume uploads of the app web. Its first keeper has a backup that is an hour old, and each further
// keeper has one that is another hour older.
func (c *Cluster) addVolume(host string, keepers ...string) *volumepb.Volume {
	v := &volumepb.Volume{Project: "shop", Volume: &deploymentpb.Volume{Workspace: "default", Name: "uploads", Host: host}}
	for i, keeper := range keepers {
		if i == 0 {
			v.Backups = &volumepb.Backups{App: ref("web"), Status: &backuppb.Status{BackedUpAt: ago(time.Hour)}}
		}
		at := ago(time.Duration(i+1) * time.Hour)
		v.Backups.Keepers = append(v.Backups.Keepers, &volumepb.Keeper{Host: keeper, BackedUpAt: at})
	}
	c.Volumes = append(c.Volumes, v)
	c.addBoundApp(host, &deploymentpb.Storage{Shared: []string{"volume uploads"}, Volumes: []*deploymentpb.Volume{v.Volume}})
	return v
}

func (c *Cluster) addBoundApp(host string, storage *deploymentpb.Storage) {
	c.Apps = append(c.Apps, &deploymentpb.AppStatus{Deployment: &deploymentpb.Deployment{App: ref("web"), Storage: storage}})
	finding := &machinepb.Finding{Kind: boundApp, App: ref("web"), Text: "web stops", BlocksDrain: true}
	c.Checks = append(c.Checks, &machinepb.Check{Machine: host, Findings: []*machinepb.Finding{finding}})
}

// addDatabase adds the database db, whose members are the primary, the synchronous replica and the other replica.
func (c *Cluster) addDatabase(hosts ...string) *databasepb.Status {
	status := &databasepb.Status{Database: &databasepb.Database{Id: "db", App: ref("db")}, Healthy: true}
	for i, host := range hosts {
		member := &databasepb.MemberStatus{Member: &databasepb.Member{Host: host}, Role: databasepb.Role(i + 1)}
		status.Members = append(status.Members, member)
	}
	c.Databases = append(c.Databases, status)
	return status
}

// text returns all that users read of a plan, one item on each line.
func (s Summary) text() string {
	lines := slices.Concat(s.Steps, s.Notes)
	for _, loss := range s.Losses {
		lines = append(lines, "loses "+loss.Text)
		if loss.Todo != nil {
			lines = append(lines, loss.Todo.Commands...)
		}
	}
	return strings.Join(lines, "\n")
}

// wantInOrder fails unless a text has the parts in this order. A part that begins with "!" must not occur at all.
func wantInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		unwanted, isUnwanted := strings.CutPrefix(part, "!")
		if isUnwanted {
			if strings.Contains(text, unwanted) {
				t.Errorf("%q is in:\n%s", unwanted, text)
			}
			continue
		}
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%q is missing or too early in:\n%s", part, text)
		}
	}
}

// refusal returns the text of an error, which must be a refusal.
func refusal(t *testing.T, err error) string {
	t.Helper()
	if !errs.Is(err, errs.Conflict) {
		t.Fatalf("the error is no refusal: %v", err)
	}
	return "refused: " + err.Error()
}

func TestServerAddrs(t *testing.T) {
	for name, tt := range map[string]struct{ saved, leaving, want string }{
		"nothing changes":       {"10.0.0.1:9701 b:9701 203.0.113.3:9701", "", "10.0.0.1:9701 b:9701 203.0.113.3:9701"},
		"by its ssh host":       {"10.0.0.1:9701 b:9701 10.0.0.3:9701", "b", "10.0.0.1:9701 10.0.0.3:9701"},
		"by its public address": {"10.0.0.1:9701 b:9701 203.0.113.3:9701", "c", "10.0.0.1:9701 b:9701"},
		"the only one leaves":   {"10.0.0.1:9701", "a", "10.0.0.2:9701 10.0.0.3:9701 203.0.113.3:9701"},
		"a balancer stays":      {"lb.example.com:443", "b c", "lb.example.com:443 10.0.0.1:9701"},
		"an unknown machine":    {"a:9701 b:9701 c:9701", "x", "a:9701 b:9701 c:9701"},
	} {
		c := three()
		c.Machine("c").Machine.PublicAddrs = []string{"203.0.113.3"}
		got := strings.Join(c.ServerAddrs(strings.Fields(tt.saved), strings.Fields(tt.leaving)), " ")
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
