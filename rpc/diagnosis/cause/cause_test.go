package cause

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/mobility"
	"waypoint/rpc/diagnosis/inventory"
)

func ref(name string) *apppb.Ref { return &apppb.Ref{Project: "shop", App: name, Workspace: "default"} }

// cluster returns machines of which the first ones went off three minutes ago.
func cluster(off int, names ...string) *inventory.Cluster {
	c := &inventory.Cluster{Now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}
	for i, name := range names {
		c.Machines = append(c.Machines, &inventory.Machine{
			Name:   name,
			Row:    &machinepb.Machine{Name: name},
			Server: &inventory.Server{Name: name, Voter: true, Responds: i >= off},
			Runner: &inventory.Runner{Connected: i >= off, ChangedAt: c.Now.Add(-3 * time.Minute)},
		})
	}
	return c
}

func describe(causes []*deploymentpb.Cause) (text string) {
	for _, c := range causes {
		text += fmt.Sprintf("%s Moved: %s. Waiting: %s. Planned: %v. Do: %s", c.GetTitle(),
			deploymentpb.DescribeConsequences(c.GetMoved(), 99), deploymentpb.DescribeConsequences(c.GetWaiting(), 99),
			c.GetPlanned(), c.GetRemedy())
	}
	return text
}

func TestWhatIsSaidAboutAMachine(t *testing.T) {
	type change func(*inventory.Cluster, *inventory.Machine)
	drain := func(reason machinepb.Drain_Reason, up bool, later time.Duration) change {
		return func(c *inventory.Cluster, m *inventory.Machine) {
			m.Row.Drain = &machinepb.Drain{Reason: reason, Phase: machinepb.Drain_PHASE_DRAINED, PhaseAt: timestamppb.New(c.Now)}
			m.Server.Responds = up
			c.Now = c.Now.Add(later)
		}
	}
	failover := func(ago time.Duration) change {
		return func(c *inventory.Cluster, _ *inventory.Machine) {
			members := []inventory.Member{{Machine: "a", ReplacedAt: c.Now.Add(-ago)}, {Machine: "b", Primary: true}}
			c.Databases = []inventory.Database{{Ref: ref("db"), Members: members}}
		}
	}
	const nothing = "^$"
	for name, tt := range map[string]struct {
		change change
		want   string
	}{
		"it reboots":                  {drain(machinepb.Drain_REASON_REBOOT, false, 0), "off for 3 minutes.*true. Do: Wait"},
		"it stays off after a reboot": {drain(machinepb.Drain_REASON_REBOOT, false, time.Hour), "false.*replace a"},
		"it is drained":               {drain(machinepb.Drain_REASON_MANUAL, true, 5*time.Hour), "drained for 5 hours.*resume a"},
		"it is drained and off":       {drain(machinepb.Drain_REASON_MANUAL, false, 72*time.Hour), "off for 3 days.*true.*resume a"},
		"its runner is connected":     {func(_ *inventory.Cluster, m *inventory.Machine) { m.Runner.Connected = true }, nothing},
		"it is being set up":          {func(_ *inventory.Cluster, m *inventory.Machine) { m.Server, m.Runner = nil, nil }, nothing},
		"its machine service reports": {func(c *inventory.Cluster, m *inventory.Machine) {
			m.Row.ReportedAt = timestamppb.New(c.Now)
		}, nothing},
		"an instance runs on it": {func(c *inventory.Cluster, _ *inventory.Machine) {
			c.Apps = []inventory.App{{Instances: []inventory.Instance{{Machine: "a"}}}}
		}, nothing},
		"an instance left it long before": {func(c *inventory.Cluster, _ *inventory.Machine) {
			former := []inventory.FormerInstance{{Machine: "a", Until: c.Now.Add(-time.Hour)}}
			c.Apps = []inventory.App{{Ref: ref("web"), Replicas: 1, Former: former}}
		}, `Moved: \. Waiting: the servers \(2 of 3 up, no other may fail\)\.`},
		"an app needs it": {func(c *inventory.Cluster, _ *inventory.Machine) {
			c.Apps = []inventory.App{{Ref: ref("web"), Replicas: 1, Platform: mobility.Pinned, Home: "a"}}
		}, `Waiting: app shop/web \(down\), the servers`},
		"a primary was taken over":      {failover(time.Minute), `Moved: database shop/db \(primary to b\)`},
		"a primary left it long before": {failover(time.Hour), `Moved: \.`},
		"a volume was taken over": {func(c *inventory.Cluster, _ *inventory.Machine) {
			handover := &copiespb.Handover{From: "a", StartedAt: timestamppb.New(c.Now)}
			c.Volumes = []inventory.Volume{{Ref: ref("data"), Machine: "b", Copies: &copiespb.Volume{Handover: handover}}}
		}, `Moved: volume shop/data \(to b\)`},
	} {
		c := cluster(1, "a", "b", "c")
		tt.change(c, c.Machines[0])
		if got := describe(Find(c)); !regexp.MustCompile(tt.want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

// history builds a cluster from faults, and so knows the true reason of each symptom.
type history struct {
	*inventory.Cluster
	r    *rand.Rand
	want []string // such as "a waiting app web"
}

func (h *history) expect(machines []string, what string) {
	for _, name := range machines {
		h.want = append(h.want, name+" "+what)
	}
}

// working returns the machine that is never off.
func (h *history) working() string { return h.Machines[len(h.Machines)-1].Name }

func (h *history) addApp(name string) {
	app := inventory.App{Ref: ref(name), Replicas: 1 + h.r.IntN(4)}
	var hit []string
	replaced := h.r.IntN(2) == 0
	for range app.Replicas {
		m := h.Machines[h.r.IntN(len(h.Machines))]
		instance := inventory.Instance{Machine: m.Name, Serves: true}
		if !m.Up() {
			hit = append(hit, m.Name)
			app.Former = append(app.Former, inventory.FormerInstance{Machine: m.Name, Until: m.LostAt()})
			instance = inventory.Instance{Machine: h.working(), Serves: replaced}
		}
		app.Instances = append(app.Instances, instance)
	}
	switch ownFault := h.r.IntN(8); {
	case ownFault == 0:
		app.Instances[0] = inventory.Instance{Machine: h.working(), Fails: true}
	case ownFault == 1:
		app.Instances = app.Instances[1:]
		app.Former = append(app.Former, inventory.FormerInstance{Machine: h.working(), Until: h.Now, Crashed: true})
	case replaced:
		h.expect(hit, "moved app "+name)
	default:
		h.expect(hit, "waiting app "+name)
	}
	h.Apps = append(h.Apps, app)
}

// addData adds a database and a volume on the working machine and on two others.
func (h *history) addData(name string) {
	db := inventory.Database{Ref: ref(name), Members: []inventory.Member{{Machine: h.working(), Role: "primary", Primary: true}}}
	copies := &copiespb.Volume{Holders: []*copiespb.Holder{{Machine: h.working()}}}
	volume := inventory.Volume{Ref: ref(name), Machine: h.working(), Copies: copies}
	var hit []string
	ownFault := false
	for _, i := range h.r.Perm(len(h.Machines) - 1)[:2] {
		m := h.Machines[i]
		member := inventory.Member{Machine: m.Name}
		switch {
		case !m.Up():
			hit = append(hit, m.Name)
		case h.r.IntN(4) == 0:
			ownFault = true
		default:
			member.Role = "replica"
		}
		if !member.Serves() {
			volume.Troubles = append(volume.Troubles, state.Trouble{Kind: state.TroubleBehind})
		}
		db.Members = append(db.Members, member)
		copies.Holders = append(copies.Holders, &copiespb.Holder{Machine: m.Name})
	}
	if !ownFault {
		h.expect(hit, "waiting database "+name)
		h.expect(hit, "waiting volume "+name)
	}
	h.Databases = append(h.Databases, db)
	h.Volumes = append(h.Volumes, volume)
}

func TestACauseClaimsAllOfItsSymptomsAndNoOthers(t *testing.T) {
	jargon := regexp.MustCompile("tached|node")
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		names := strings.Fields("a b c d e f")[:3+r.IntN(4)]
		off := r.IntN(3)
		h := &history{Cluster: cluster(off, names...), r: r}
		h.expect(names[:off], "waiting cluster ")
		for i := range r.IntN(5) {
			h.addApp(fmt.Sprint("web", i))
			h.addData(fmt.Sprint("data", i))
		}
		causes := Find(h.Cluster)
		var got []string
		for _, cause := range causes {
			for list, all := range map[string][]*deploymentpb.Consequence{"moved": cause.GetMoved(), "waiting": cause.GetWaiting()} {
				for _, c := range all {
					got = append(got, strings.Join([]string{cause.GetMachine(), list, c.GetKind(), c.GetApp().GetApp()}, " "))
				}
			}
		}
		slices.Sort(got)
		slices.Sort(h.want)
		if want := slices.Compact(h.want); len(causes) != off || !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %q, want %q", seed, got, want)
		}
		if text := describe(causes); jargon.MatchString(text) || text != describe(Find(h.Cluster)) {
			t.Fatalf("seed %d: this text has jargon, or differs the second time: %s", seed, text)
		}
	}
}

func TestTheCauseOfAMachineThatStalls(t *testing.T) {
	full := &machinepb.Facts{MemoryBytes: 1000, MemoryAvailableBytes: 90}
	for want, change := range map[string]func(*machinepb.Machine){
		"Machine a has been off": func(m *machinepb.Machine) { m.Lost = true },
		"was short of memory":    func(m *machinepb.Machine) { m.Lost, m.Facts = true, full },
		"has run out of memory": func(m *machinepb.Machine) {
			m.Facts, m.Impairment = full, &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_DOCKER_HANGS}
		},
	} {
		c := cluster(1, "a", "b", "c")
		c.Apps = []inventory.App{{Ref: ref("web"), Instances: []inventory.Instance{{Machine: "a"}}}} // Its row lags.
		c.Machines[0].Row.ReportedAt = timestamppb.New(c.Now.Add(-time.Minute))
		change(c.Machines[0].Row)
		if got := describe(Find(c)); !strings.Contains(got, want) {
			t.Errorf("the cause is %q, want %q", got, want)
		}
	}
}
