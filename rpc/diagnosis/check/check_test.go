package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/internal/mobility"
	"waypoint/rpc/diagnosis/inventory"
)

const gibibyte = 1 << 30

func ref(name string) *apppb.Ref { return &apppb.Ref{Project: "shop", App: name, Workspace: "default"} }

// healthy returns a cluster as "machine init" and "up" leave it: each machine has a server, a manager, an instance of
// the app web, and a member of the database db, whose backups go to a bucket.
func healthy(names ...string) *inventory.Cluster {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	c := &inventory.Cluster{Now: now, SwarmManagers: len(names), Domain: "apps.example.com"}
	web := inventory.App{Ref: ref("web"), Replicas: len(names)}
	db := inventory.Database{Ref: ref("db"), NeedsReplica: true}
	db.Backup = inventory.Backup{At: now.Add(-time.Hour), Bucket: "s3://acme/shop"}
	for i, name := range names {
		facts := &machinepb.Facts{MemoryBytes: 4 * gibibyte, MemoryAvailableBytes: 2 * gibibyte}
		c.Machines = append(c.Machines, &inventory.Machine{
			Name:   name,
			Row:    &machinepb.Machine{Name: name, Facts: facts, ReportedAt: timestamppb.New(now)},
			Server: &inventory.Server{Name: name, Responds: true, Voter: true, ServesURLs: true, ServesDNS: true},
			Runner: &inventory.Runner{Connected: true, SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_MANAGER},
		})
		web.Instances = append(web.Instances, inventory.Instance{ID: "web-" + name, Machine: name, Serves: true})
		if i < 3 {
			member := inventory.Member{Machine: name, Role: "serving", Connected: true, Primary: i == 0, Standby: i == 1}
			db.Members = append(db.Members, member)
		}
	}
	c.Apps = []inventory.App{web}
	c.Databases = []inventory.Database{db}
	return c
}

// switchOff changes a cluster as if a machine had lost its power a moment ago.
func switchOff(c *inventory.Cluster, i int) {
	m := c.Machines[i]
	m.Server.Responds = false
	m.Runner.Connected = false
	c.Apps[0].Instances = slices.Delete(c.Apps[0].Instances, i, i+1)
	if i < len(c.Databases[0].Members) {
		c.Databases[0].Members[i] = inventory.Member{Machine: m.Name}
	}
}

// brief returns a line such as "a stops single-member blocks" for each finding. The whole cluster is called "*".
// It leaves out the takeovers and failovers that each healthy cluster has.
func brief(result *machinepb.CheckResponse) (lines []string) {
	general := &machinepb.Check{Machine: "*", Findings: result.GetFindings()}
	for _, check := range append(slices.Clone(result.GetMachines()), general) {
		for _, f := range check.GetFindings() {
			if f.GetKind() == Takeover || f.GetKind() == Failover {
				continue
			}
			effect := strings.ToLower(strings.TrimPrefix(f.GetEffect().String(), "EFFECT_"))
			line := fmt.Sprintf("%s %s %s", check.GetMachine(), effect, f.GetKind())
			if f.GetBlocksDrain() {
				line += " blocks"
			}
			lines = append(lines, line)
		}
	}
	return lines
}

// scenario is a change to a healthy cluster, and what the check must then find.
type scenario struct {
	name     string
	machines string // their names; the default is "a b c"
	change   func(*inventory.Cluster)
	want     string // the lines of brief, separated by commas
	says     string // a part of the result
}

func runScenarios(t *testing.T, scenarios []scenario) {
	for _, tt := range scenarios {
		t.Run(tt.name, func(t *testing.T) {
			if tt.machines == "" {
				tt.machines = "a b c"
			}
			c := healthy(strings.Fields(tt.machines)...)
			if tt.change != nil {
				tt.change(c)
			}
			result := Run(c)
			if got := strings.Join(brief(result), ", "); got != tt.want {
				t.Errorf("found %q, want %q", got, tt.want)
			}
			if text := textOf(result); !strings.Contains(text, tt.says) {
				t.Errorf("the result lacks %q:\n%s", tt.says, text)
			}
		})
	}
}

func textOf(result *machinepb.CheckResponse) string {
	findings := slices.Clone(result.GetFindings())
	for _, check := range result.GetMachines() {
		findings = append(findings, check.GetFindings()...)
	}
	text := result.GetSummary()
	for _, f := range findings {
		text += "\n" + f.GetText() + ": " + f.GetRemedy()
	}
	return text
}

func TestQuorums(t *testing.T) {
	const both = "a stops server-quorum blocks, a stops manager-quorum blocks, " +
		"b stops server-quorum blocks, b stops manager-quorum blocks"
	drainOfC := func(phase machinepb.Drain_Phase) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) { c.Machines[2].Row.Drain = &machinepb.Drain{Phase: phase} }
	}
	runScenarios(t, []scenario{
		{name: "three healthy machines", says: "Any one machine can fail safely."},
		{name: "another machine is drained", change: drainOfC(machinepb.Drain_PHASE_DRAINED), want: both,
			says: "first bring back c"},
		{name: "another machine is healthy and resuming", change: drainOfC(machinepb.Drain_PHASE_RESUMING)},
		{name: "another machine is down", want: both, says: "something stops without a or b.",
			change: func(c *inventory.Cluster) {
				switchOff(c, 2)
				c.Databases = nil
			}},
		{name: "one of five is down", machines: "a b c d e", change: func(c *inventory.Cluster) { switchOff(c, 4) },
			want: "* note server-quorum"},
		{name: "only a server is drained", change: func(c *inventory.Cluster) { c.Machines[0].Server.Drained = true },
			want: "b stops server-quorum blocks, c stops server-quorum blocks"},
		{name: "a server has no vote", change: func(c *inventory.Cluster) { c.Machines[2].Server.Voter = false },
			want: "a stops server-quorum blocks, b stops server-quorum blocks", says: "(1 of 2 left)"},
		{name: "the runner of a manager is forgotten", change: func(c *inventory.Cluster) { c.Machines[2].Runner = nil },
			want: "a stops manager-quorum blocks, b stops manager-quorum blocks", says: "(1 of 3 left)"},
		{name: "one manager", want: "a stops manager-quorum blocks, a stops only-runner blocks",
			change: func(c *inventory.Cluster) {
				c.SwarmManagers = 1
				c.Machines[1].Runner.SwarmRole = runnerpb.SwarmRole_SWARM_ROLE_WORKER
				c.Machines[2].Runner.SwarmRole = runnerpb.SwarmRole_SWARM_ROLE_WORKER
			}},
		{name: "one machine", machines: "a", says: "no other machine can run it",
			want: "a stops server-quorum blocks, a stops manager-quorum blocks, a stops only-runner blocks, " +
				"a stops single-replica blocks, a stops single-member blocks, a loses single-member"},
	})
}

func TestVisitorsNeedAnotherServer(t *testing.T) {
	only := func(urls, dns int) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) {
			for i, m := range c.Machines {
				m.Server.ServesURLs = i < urls
				m.Server.ServesDNS = i < dns
			}
		}
	}
	runScenarios(t, []scenario{
		{name: "one serves URLs", change: only(1, 3), want: "a stops only-url-server blocks", says: "url_addr"},
		{name: "one serves DNS", change: only(3, 1), want: "a stops only-url-server blocks", says: "dns_addr"},
		{name: "none serves DNS", change: only(3, 0), want: "* note fixed-dns"},
		{name: "no domain", change: func(c *inventory.Cluster) {
			only(1, 0)(c)
			c.Domain = ""
		}},
	})
}

func TestApps(t *testing.T) {
	app := func(a inventory.App, machines ...string) func(*inventory.Cluster) {
		a.Ref = ref("api")
		for _, machine := range machines {
			name, starting := strings.CutSuffix(machine, " starting")
			a.Instances = append(a.Instances, inventory.Instance{Machine: name, Serves: !starting})
		}
		return func(c *inventory.Cluster) { c.Apps = append(c.Apps, a) }
	}
	runScenarios(t, []scenario{
		{name: "one replica", change: app(inventory.App{Replicas: 1}, "b"), want: "b stops single-replica",
			says: "app shop/api has one replica"},
		{name: "two machines", change: app(inventory.App{Replicas: 2}, "b", "c")},
		{name: "two on one machine", change: app(inventory.App{Replicas: 2}, "b", "b"), want: "b stops replicas-together"},
		{name: "the other is not ready", change: app(inventory.App{Replicas: 2}, "a starting", "b"),
			want: "b stops replicas-together"},
		{name: "scaled to zero", change: app(inventory.App{Platform: mobility.Pinned, Home: "a"})},
		{name: "down already", change: app(inventory.App{Replicas: 1}), want: "* stops already-down",
			says: "Not every machine can fail safely: an app is down already."},
		{name: "pinned", change: app(inventory.App{Replicas: 2, Platform: mobility.Pinned, Home: "c"}, "c", "c"),
			want: "c stops bound-app blocks", says: "volumes or directories"},
		{name: "processes", change: app(inventory.App{Replicas: 1, Platform: mobility.Processes, Home: "a"}),
			want: "a stops bound-app blocks", says: `platform "local"`},
		{name: "plain containers", change: app(inventory.App{Replicas: 1, Platform: mobility.Containers, Home: "a"}),
			want: "a stops bound-app blocks", says: "plain containers"},
		{name: "on a laptop", change: app(inventory.App{Replicas: 1, Platform: mobility.Processes, Home: "laptop"}),
			want: "* note bound-app", says: "if laptop fails"},
		{name: "one replica without the entrypoint", change: app(inventory.App{Replicas: 1, Untracked: true}),
			want: "* stops single-replica", says: "Any one machine can fail safely."},
		{name: "pinned without the entrypoint", change: app(inventory.App{Replicas: 1, Platform: mobility.Pinned, Untracked: true}),
			want: "* stops bound-app", says: "Not every machine can fail safely: an app stops with its machine."},
		{name: "several without the entrypoint", change: app(inventory.App{Replicas: 3, Untracked: true}),
			want: "* note not-checked"},
	})
}

func TestMemory(t *testing.T) {
	// The instance on a uses the bytes, and b and c have 1 GiB free each.
	using := func(bytes uint64, platform mobility.Platform) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) {
			for _, m := range c.Machines {
				m.Row.Facts.MemoryAvailableBytes = gibibyte
			}
			c.Apps = append(c.Apps, inventory.App{Platform: platform, Instances: []inventory.Instance{{ID: "x", Machine: "a"}}})
			c.Memory = map[string]uint64{"x": bytes}
		}
	}
	runScenarios(t, []scenario{
		{name: "it just fits", change: using(2*gibibyte, mobility.Swarm)},
		{name: "it does not fit", change: using(3*gibibyte, mobility.Swarm), want: "a stops memory blocks",
			says: "use 3 GiB of memory, but the other machines have only 2 GiB free"},
		{name: "it does not move", change: using(3*gibibyte, mobility.Pinned)},
		{name: "set up by hand", change: func(c *inventory.Cluster) { c.Machines[1].Row = nil },
			want: "* note not-checked", says: "no machine service reports from b"},
		{name: "old reports", change: func(c *inventory.Cluster) { c.Now = c.Now.Add(time.Hour) }, want: "* note not-checked"},
	})
	c := healthy("a", "b", "c")
	if NeedsMemory(c) {
		t.Error("the servers are asked for memory, although each machine's whole use fits on the others")
	}
	using(0, mobility.Swarm)(c)
	if !NeedsMemory(c) {
		t.Error("the servers are not asked for memory, although it is short")
	}
}

func TestDatabases(t *testing.T) {
	db := func(change func(*inventory.Database)) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) { change(&c.Databases[0]) }
	}
	down := func(name string) inventory.Member { return inventory.Member{Machine: name} }
	runScenarios(t, []scenario{
		{name: "no bucket", change: db(func(d *inventory.Database) { d.Backup.Bucket = "" }),
			want: "* note no-outside-backup", says: "Any one machine can fail safely."},
		{name: "failing backups", change: db(func(d *inventory.Database) { d.Backup.Problem = "backups fail" }),
			want: "* note backup-problem"},
		{name: "one member", change: db(func(d *inventory.Database) { d.Members = d.Members[:1] }),
			want: "a stops single-member blocks, a loses single-member", says: "s3://acme/shop is lost (the newest backup is 1h old)"},
		{name: "no replica in sync", change: db(func(d *inventory.Database) { d.Members[1].Standby = false }),
			want: "a stops no-sync-replica blocks"},
		{name: "one replica is down", change: db(func(d *inventory.Database) { d.Members[2] = down("c") }),
			want: "a stops no-sync-replica blocks, b stops no-sync-replica blocks", says: "takes no writes"},
		{name: "a primary that writes alone", change: db(func(d *inventory.Database) {
			d.Members[2] = down("c")
			d.NeedsReplica = false
		})},
		{name: "both replicas are down", want: "a stops no-sync-replica blocks, a loses no-sync-replica",
			change: db(func(d *inventory.Database) { d.Members = append(d.Members[:1], down("b"), down("c")) })},
		{name: "in a failover", change: db(func(d *inventory.Database) { d.Members[0] = down("a") }),
			want: "a stops no-sync-replica blocks, b stops no-sync-replica blocks, c stops no-sync-replica blocks",
			says: "no primary now"},
		{name: "asynchronous", change: db(func(d *inventory.Database) { d.Asynchronous = true }),
			want: "a note async-replication"},
	})
}

func TestVolumes(t *testing.T) {
	volume := func(age time.Duration, backup inventory.Backup) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) {
			if age > 0 {
				backup.At = c.Now.Add(-age)
			}
			data := &apppb.Ref{Project: "shop", App: "data", Workspace: "staging"}
			c.Volumes = []inventory.Volume{{Ref: data, Machine: "b", Backup: backup}}
		}
	}
	runScenarios(t, []scenario{
		{name: "no backup", change: volume(0, inventory.Backup{}), want: "b loses volume",
			says: "volume shop/data in workspace staging has one copy, and no backup elsewhere"},
		{name: "no backup yet", change: volume(0, inventory.Backup{Bucket: "s3://acme"}), want: "b loses volume",
			says: "no backup elsewhere"},
		{name: "only on its own machine", change: volume(time.Hour, inventory.Backup{Keepers: []string{"b"}}),
			want: "b loses volume", says: "no backup elsewhere"},
		{name: "on other machines", change: volume(90*time.Minute, inventory.Backup{Keepers: []string{"a", "c"}}),
			want: "b loses volume, * note no-outside-backup", says: "backup 1h30m ago, which is on a and c"},
		{name: "in a bucket", change: volume(time.Hour, inventory.Backup{Bucket: "s3://acme"}), want: "b loses volume",
			says: "Not every machine can fail safely: data is lost with b."},
	})
}

func TestAnUpgradeIsBlockedOnlyByTheServers(t *testing.T) {
	result := Run(healthy("a"))
	if got := Blockers(result, "a", machinepb.Drain_REASON_REBOOT); len(got) != 5 {
		t.Errorf("a reboot is blocked by %v", got)
	}
	if got := Blockers(result, "a", machinepb.Drain_REASON_UPGRADE); len(got) != 1 || got[0].GetKind() != ServerQuorum {
		t.Errorf("an upgrade is blocked by %v", got)
	}
}

func TestManyFindingsHideNoBlocker(t *testing.T) {
	c := healthy("a", "b", "c")
	for range 2 * maxFindings {
		c.Apps = append(c.Apps, inventory.App{Replicas: 1, Instances: []inventory.Instance{{Machine: "a", Serves: true}}})
	}
	c.Apps = append(c.Apps, inventory.App{Replicas: 1, Platform: mobility.Pinned, Home: "a"})
	result := Run(c)
	if n := len(result.GetMachines()[0].GetFindings()); n != maxFindings {
		t.Errorf("there are %d findings", n)
	}
	if len(Blockers(result, "a", machinepb.Drain_REASON_MANUAL)) != 1 {
		t.Error("the pinned app does not block the drain")
	}
}

func TestForksMayStopWithTheirMachine(t *testing.T) {
	c := healthy("a", "b", "c")
	c.Databases[0].Members = c.Databases[0].Members[:1]
	c.Databases[0].Backup = inventory.Backup{}
	if Run(c).GetSafe() {
		t.Fatal("a database with one member is safe")
	}
	c.Disposable = map[string]bool{"shop/default": true}
	if result := Run(c); !result.GetSafe() || len(brief(result)) > 0 {
		t.Errorf("the findings are %q", brief(result))
	}
}

func TestRedisNeedsVolumeStorageToFailOver(t *testing.T) {
	addRedis := func(c *inventory.Cluster) {
		c.Apps = append(c.Apps, inventory.App{Ref: ref("queue"), Replicas: 1, Platform: mobility.Pinned, Home: "b", IsRedis: true})
	}
	runScenarios(t, []scenario{
		{name: "no volume storage", change: addRedis, want: "b stops bound-app blocks", says: "Redis has no failover"},
	})
}
