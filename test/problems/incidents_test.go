package problems_test

import (
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/previewpb"
	"waypoint/rpc/diagnosis/problems"
)

// report lets machine c report that it has just killed web for its memory, or what change makes of that.
func (w *world) report(change func(*machinepb.Incident)) {
	i := &machinepb.Incident{
		At: in(0), App: shop("web"), Used: 2 << 30,
		Resource: machinepb.Incident_RESOURCE_MEMORY, Action: machinepb.Incident_ACTION_KILLED,
	}
	if change != nil {
		change(i)
	}
	w.machine("c", func(m *machinepb.Machine) { m.Facts.Incidents = []*machinepb.Incident{i} })
}

func incidentExamples() map[problems.Kind]example {
	return map[problems.Kind]example{
		problems.MemoryExhausted: {"app/shop/web/default/memory/", "shop/web ran out of memory on c", func(w *world) { w.report(nil) }},
		problems.ProcessesExhausted: {"app/shop/web/default/processes/", "too many processes", func(w *world) {
			w.report(func(i *machinepb.Incident) { i.Resource = machinepb.Incident_RESOURCE_PROCESSES })
		}},
		problems.CPUExhausted: {"app/shop/web/default/cpu/", "keeps the CPU busy", func(w *world) {
			w.report(func(i *machinepb.Incident) { i.Resource = machinepb.Incident_RESOURCE_CPU })
		}},
		problems.DiskExhausted: {"server/build-disk-space/c/", "A build ran out of disk space on c", func(w *world) {
			w.report(func(i *machinepb.Incident) { i.Resource, i.App, i.Build = machinepb.Incident_RESOURCE_DISK, nil, true })
		}},
	}
}

func TestAnIncidentNamesTheSettingOfTheProjectsFile(t *testing.T) {
	const hcl, compose = deploymentpb.FileFormat_FILE_FORMAT_HCL, deploymentpb.FileFormat_FILE_FORMAT_COMPOSE
	w := newWorld(t)
	w.addDatabase()
	preview := &apppb.Ref{Project: "shop", App: "web", Workspace: "pr-3"}
	put(w, &previewpb.Preview{Project: "shop", Workspace: "pr-3", Number: 3})
	put(w, &commandpb.Counters{App: preview})
	admin := w.login(w.User)
	for _, test := range []struct {
		format    deploymentpb.FileFormat
		change    func(*machinepb.Incident)
		want, not string
	}{
		{hcl, nil, "limit it with resources = { memory = ... }", "mem_limit"},
		{compose, nil, "limit it with mem_limit in the Compose service web", "resources"},
		{0, nil, "deploy block of web, or mem_limit", "raise"},
		{compose, func(i *machinepb.Incident) { i.Limit = 1 << 30 }, "raise mem_limit", "limit it"},
		{hcl, func(i *machinepb.Incident) { i.App, i.Database = shop("db"), true }, "database block db", "mem_limit"},
		{hcl, func(i *machinepb.Incident) { i.App = preview }, "memory in the preview block", "deploy block"},
	} {
		edit(w, w.Store.Read().Deployment("web"), func(d *deploymentpb.Deployment) { d.FileFormat = test.format })
		w.report(test.change)
		got := strings.Join(strings.Fields(admin.status()), " ")
		if !strings.Contains(got, test.want) || strings.Contains(got, test.not) {
			t.Errorf("want %q and not %q in: %s", test.want, test.not, got)
		}
	}
}

func TestIncidentsEnd(t *testing.T) {
	w := newWorld(t)
	admin := w.login(w.User)
	w.report(func(i *machinepb.Incident) { i.At = in(-2 * time.Hour) })
	admin.sees(nil)
	w.report(func(i *machinepb.Incident) { i.At, i.Action = in(-9*time.Minute), machinepb.Incident_ACTION_LIMITED })
	admin.sees(nil)
	w.report(func(i *machinepb.Incident) { i.App = shop("removed") })
	admin.sees(nil)
	w.report(func(i *machinepb.Incident) { i.At = in(-9 * time.Minute) })
	admin.sees(nil, "app/shop/web/default/memory/")
	edit(w, w.Store.Read().Deployment("web"), func(d *deploymentpb.Deployment) { d.CreatedAt = in(0) })
	admin.sees(nil)
}

func TestOnlyAdminsHearOfContainersWithoutAProject(t *testing.T) {
	w := newWorld(t)
	w.report(func(i *machinepb.Incident) { i.App, i.Container = nil, "payroll" })
	w.login(w.User).sees(nil, "server/memory/c/")
	w.login(w.UserWith(authpb.Role_ROLE_DEVELOPER, "shop")).sees(nil)
}

func TestAMachineThatIsShortOfMemoryIsNotToBeReplaced(t *testing.T) {
	w := newWorld(t)
	admin := w.login(w.User)
	w.servers[2].Gossip = "dead"
	w.cutRunner("c")
	w.report(nil)
	got := admin.status()
	if strings.Contains(got, "replace") || !strings.Contains(got, "short of memory") || !strings.Contains(got, "shop/web ran out") {
		t.Errorf("the status is:\n%s", got)
	}
	w.report(func(i *machinepb.Incident) { i.Limit = 1 << 20 })
	if got := admin.status(); !strings.Contains(got, "replace") {
		t.Errorf("after an app has only reached its own limit, the status is:\n%s", got)
	}
	w.machine("c", func(m *machinepb.Machine) { m.Facts.MemoryBytes, m.Facts.MemoryAvailableBytes = 3<<30, 40<<20 })
	if got := admin.status(); strings.Contains(got, "replace") {
		t.Errorf("with hardly any memory available, the status is:\n%s", got)
	}
}
