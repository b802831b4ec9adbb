package lifecycle

import (
	"slices"
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/test/must"
)

const target = "0.4.0"

func (c *Cluster) upgrade(names ...string) {
	for _, name := range names {
		c.Member(name).Node.Build = build(target)
		c.Runner(name).Build = build(target)
		c.Machine(name).Machine.Facts.Build = build(target)
	}
}

func TestOrderOfUpgrades(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Cluster)
		want   string
	}{
		"the leader is last": {func(c *Cluster) {
			c.addWorker("d")
			c.Member("c").Suffrage = "nonvoter"
		}, "d c b a"},
		"half done": {func(c *Cluster) { c.upgrade("b") }, "c a"},
		"done":      {func(c *Cluster) { c.upgrade("a", "b", "c") }, ""},
		"only the server is new": {func(c *Cluster) {
			c.upgrade("a", "c")
			c.Member("b").Node.Build = build(target)
		}, "b"},
		"a drained server is first": {func(c *Cluster) { c.Member("c").Node.DrainedAt = ago(0) }, "c b a"},
		"interrupted before its resume": {func(c *Cluster) {
			c.upgrade("c")
			c.Machine("c").Machine.Drain = &machinepb.Drain{Reason: machinepb.Drain_REASON_UPGRADE}
		}, "c b a"},
		"drained by an admin": {func(c *Cluster) {
			c.upgrade("c")
			c.Machine("c").Machine.Drain = &machinepb.Drain{Reason: machinepb.Drain_REASON_MANUAL}
		}, "b a"},
		"a runner that was set up by hand": {func(c *Cluster) {
			c.addWorker("ci")
			c.Machine("ci").Machine.Ssh = ""
		}, "b c a"},
	} {
		c := three()
		tt.change(c)
		plan, err := PlanUpgrade(c, build(target))
		must.NoError(t, err)
		var names []string
		for _, u := range plan {
			names = append(names, u.Machine.GetName())
		}
		if got := strings.Join(names, " "); got != tt.want {
			t.Errorf("%s: the order is %q, want %q", name, got, tt.want)
		}
	}
}

func TestUpgradeNeedsToReachEveryServer(t *testing.T) {
	for _, change := range []func(*Cluster){
		func(c *Cluster) { c.Machines = nil },
		func(c *Cluster) { c.Machine("b").Machine.Ssh = "" },
	} {
		c := three()
		change(c)
		_, err := PlanUpgrade(c, build(target))
		wantInOrder(t, refusal(t, err), "waypoint machine init")
	}
}

// firstUpgrade returns the upgrade of b in a cluster with a database.
func firstUpgrade(t *testing.T, to string) Upgrade {
	c := three()
	c.addDatabase("a", "b", "c")
	plan, err := PlanUpgrade(c, build(to))
	must.NoError(t, err)
	return plan[0]
}

func TestHealthAfterAnUpgrade(t *testing.T) {
	for want, change := range map[string]func(*Cluster){
		"":                             func(*Cluster) {},
		"server does not run 0.4.0":    func(c *Cluster) { c.Member("b").Node.Build = build("0.3.0") },
		"server does not respond":      func(c *Cluster) { c.Member("b").Gossip = "suspect" },
		"server does not vote":         func(c *Cluster) { c.Member("b").Suffrage = "nonvoter" },
		"does not serve URLs":          func(c *Cluster) { c.Member("b").Node.UrlDownAt = ago(0) },
		"no runner of 0.4.0":           func(c *Cluster) { c.Runner("b").State = runnerpb.State_STATE_DETACHED },
		"not in the swarm":             func(c *Cluster) { c.Runner("b").SwarmRole = runnerpb.SwarmRole_SWARM_ROLE_NONE },
		"machine service does not run": func(c *Cluster) { c.Machine("b").Machine.Facts.Build = build("0.3.0") },
		"reports: no nft":              func(c *Cluster) { c.Machine("b").Machine.Facts.Problem = "no nft" },
		"database shop/db":             func(c *Cluster) { c.Databases[0].Healthy = false },
	} {
		c := three()
		c.addDatabase("a", "b", "c")
		c.upgrade("b")
		change(c)
		got := firstUpgrade(t, target).Unhealthy(c, build(target))
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnUpgradedVoterLeadsNext(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Cluster)
		want   string
	}{
		"none is upgraded":   {func(*Cluster) {}, ""},
		"a follower is":      {func(c *Cluster) { c.upgrade("b") }, "b"},
		"the leader is too":  {func(c *Cluster) { c.upgrade("a", "b") }, ""},
		"it has no vote":     {func(c *Cluster) { c.upgrade("b"); c.Member("b").Suffrage = "nonvoter" }, ""},
		"an admin drains it": {func(c *Cluster) { c.upgrade("b"); c.Member("b").Node.DrainedAt = ago(0) }, ""},
	} {
		c := three()
		tt.change(c)
		if got := NextLeader(c, build(target)); got != tt.want {
			t.Errorf("%s: the next leader is %q, want %q", name, got, tt.want)
		}
	}
}

func TestOnlyWhatUsersHaveLeftAloneCanGetWorse(t *testing.T) {
	web := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	problem := func(kind, project string) *deploymentpb.Problem {
		subject := &deploymentpb.Subject{App: &apppb.Ref{Project: project, App: "files", Workspace: "default"}}
		return &deploymentpb.Problem{Key: kind + project, Kind: kind, Title: kind, Subject: subject}
	}
	look := func() *Cluster {
		app := &deploymentpb.AppStatus{App: web, Healthy: true, Summary: "0 of 1", Deployment: &deploymentpb.Deployment{Id: "v1"}}
		return &Cluster{Apps: []*deploymentpb.AppStatus{app}, Problems: []*deploymentpb.Problem{problem("volume-alone", "shop")}}
	}
	gets := func(kind, project string) func(*Cluster) {
		return func(c *Cluster) { c.Problems = append(c.Problems, problem(kind, project)) }
	}

	for name, tt := range map[string]struct {
		change func(*Cluster)
		want   string
	}{
		"an old problem":        {func(*Cluster) {}, ""},
		"an app fails":          {func(c *Cluster) { c.Apps[0].Healthy = false }, "app shop/web has 0 of 1"},
		"its new version fails": {func(c *Cluster) { c.Apps[0].Healthy, c.Apps[0].Deployment.Id = false, "v2" }, ""},
		"a copy falls behind":   {gets("volume-behind", "shop"), "volume-behind"},
		"that of a new site":    {gets("volume-behind", "blog"), ""},
		"a developer's job":     {gets("job-failed", "shop"), ""},
		"a server falls behind": {gets("server-behind", ""), "server-behind"},
	} {
		now := look()
		tt.change(now)
		if got := Worse(look(), now); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestWhatRunsOldProgramsIsNamedWithOneCommandForItsWorkspace(t *testing.T) {
	group := func(project, app, release string, connected uint32) *clusterpb.Instances {
		ref := &apppb.Ref{Project: project, App: app, Workspace: "default"}
		return &clusterpb.Instances{App: ref, Build: &versionpb.Build{Release: release}, Connected: connected}
	}
	running := []*clusterpb.Instances{
		group("shop", "web", "0.6.0", 1), group("shop", "db", "0.5.0", 3), group("shop", "worker", "0.7.0", 1),
		group("blog", "web", "0.7.0-dev", 1), group("gone", "web", "0.6.0", 0),
	}

	got := OldPrograms(running, &versionpb.Build{Release: "0.7.0"})
	want := []string{"waypoint up -remote -project=shop -workspace=default  # db (0.5.0), web (0.6.0)"}
	if !slices.Equal(got, want) {
		t.Errorf("OldPrograms = %q, want %q", got, want)
	}
}
