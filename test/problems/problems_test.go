package problems_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/internal/wait"
	"waypoint/rpc/diagnosis/problems"
	"waypoint/test/must"
)

// fillUnderVolumes fills the stores of machines, so that their copies of twelve volumes fall behind.
func (w *world) fillUnderVolumes(machines ...string) {
	for i := range 12 {
		volume := fmt.Sprint("files", i)
		w.deploy(fmt.Sprint("site", i), volume)
		for _, name := range machines {
			w.fillStore(name)
			w.lag(volume, name, "receive a round: write: no space left on device")
		}
	}
}

func TestAFullStoreIsToldOnce(t *testing.T) {
	w := newWorld(t)
	w.fillUnderVolumes("b")
	admin := w.login(w.User)
	admin.sees(nil, "disk/store/b/")
	inWarnings := 0
	for _, app := range admin.ask(nil).GetApps() {
		inWarnings += len(strings.Fields(strings.Join(app.GetWarnings(), " ")))
	}
	status := admin.status()
	_, belowTable, _ := strings.Cut(status, "\n\n")
	printed := len(strings.Fields(belowTable))
	t.Logf("%d words for %d in the warnings of the apps:\n%s", printed, inWarnings, belowTable)
	if printed > 120 || inWarnings < 700 || strings.Count(status, "nearly full") != 1 {
		t.Errorf("the status is:\n%s", status)
	}

	w.lag("data", "c", "")
	admin.sees(nil, "disk/store/b/", "volume/behind/data/") // The store does not explain the copy on c.
}

// evict records that the store on b has had a backup of a volume deleted.
func (w *world) evict(volume string, ago time.Duration) {
	eviction := &copiespb.Eviction{Snapshot: &copiespb.Snapshot{CreatedAt: in(-2 * day)}, Machine: "b", EvictedAt: in(-ago)}
	w.volume(volume, func(v *copiespb.Volume) { v.Evictions = append(v.Evictions, eviction) })
}

func TestDeletedBackupsAreToldOnceForADay(t *testing.T) {
	w := newWorld(t)
	w.deploy("wiki", "pages")
	admin := w.login(w.User)
	w.evict("data", day)
	admin.sees(nil)
	w.evict("data", time.Hour)
	w.evict("pages", time.Hour)
	admin.sees(nil, "backup/deleted/shop/default/")
	w.fillStore("b")
	if status := admin.status(); strings.Count(status, "Older backups of shop were deleted") != 1 {
		t.Errorf("the status is:\n%s", status)
	}
}

func TestOneFaultOfAMachineIsToldOnceForAllVolumes(t *testing.T) {
	w := newWorld(t)
	for _, volume := range []string{"files1", "files2", "files3"} {
		w.deploy("site-"+volume, volume)
		w.lag(volume, "b", "connection refused")
		w.volume(volume, func(v *copiespb.Volume) {
			v.Handover = &copiespb.Handover{Reason: copiespb.Handover_REASON_TAKEOVER, From: "b"}
		})
	}
	w.lag("data", "b", "a path is too long")
	admin := w.login(w.User)
	admin.sees(nil, "volume/behind/data/", "volume/behind/files1/", "volume/takeover/files1/")
	status := admin.status()
	if strings.Count(status, "connection refused") != 1 || strings.Count(status, "the same goes for 2 other volumes") != 2 {
		t.Errorf("the status is:\n%s", status)
	}
}

func TestFullStoresAreOneMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.fillUnderVolumes("b", "c")
		events := (<-w.listen()).GetEvents()
		causes := slices.DeleteFunc(slices.Clone(events), func(e *notifypb.Event) bool { return e.GetCause() != "" })
		if len(causes) != 2 || len(events) != 2+2*12 { // Each volume is behind, and on one machine only.
			t.Errorf("the events are %v", events)
		}
	})
}

func TestADiskOfAServerAndARunnerIsToldOnce(t *testing.T) {
	w := newWorld(t)
	disks := []*runnerpb.Disk{{Path: "/", Used: 98 << 30, Free: 2 << 30}}
	w.vitals["id-a"].Vitals = &nodepb.Vitals{Disks: disks, Runners: []*runnerpb.Disks{{Host: "a", Disks: disks}, {Host: "b", Disks: disks}}}
	w.login(w.User).sees(nil, "disk/server/id-a////", "disk/runner/b////")
}

func TestAMachineThatIsOffDoesNotHideHowToGetAVolumeBack(t *testing.T) {
	w := newWorld(t)
	examples()[problems.VolumeStopped].raise(w)
	w.servers[0].Gossip = "dead"
	w.cutRunner("a")
	w.exit("web1", "web2")
	admin := w.login(w.User)
	admin.sees(nil, "machine/a/", "volume/stopped/data/")
	if status := admin.status(); !strings.Contains(status, "-accept-loss") {
		t.Errorf("the status is:\n%s", status)
	}
}

func TestTheListOfMachinesAgreesWithTakeovers(t *testing.T) {
	w := newWorld(t)
	w.machine("c", func(m *machinepb.Machine) { m.DownSince = in(0) })
	admin := w.login(w.User)
	list, err := machinepb.NewMachineServiceClient(admin).List(t.Context(), &machinepb.ListRequest{})
	must.NoError(t, err)
	if c := list.GetMachines()[2]; c.GetUp() || len(c.GetProblems()) != 1 {
		t.Errorf("the machine is %v", c)
	}
	admin.sees(nil, "server/machine/c/")
}

func TestCallersSeeOnlyTheProblemsThatTheyMayKnowOf(t *testing.T) {
	const (
		certificate = "expiry/certificate/shop.test/"
		store       = "disk/store/b/"
		app         = "app/shop/web/default/degraded/"
	)
	w := newWorld(t)
	put(w, &projectpb.Project{Name: "blog"})
	w.expireCertificate("shop.test")
	put(w, &hostnamepb.Certificate{Name: "unused.test", Names: []string{"unused.test"}, NotBefore: in(-90 * day), NotAfter: in(-day)})
	w.expiringToken()
	w.fillStore("b")
	w.lag("data", "b", "")
	w.exit("web1")
	ofCluster := []string{certificate, "expiry/certificate/unused.test/", store, "expiry/token/ci/"}
	w.login(w.User).sees(&apppb.Ref{Project: "blog"}, ofCluster...)
	w.login(w.User).sees(nil, append(ofCluster, app)...)
	w.login(w.UserWith(authpb.Role_ROLE_DEVELOPER, "blog")).sees(nil, store)
	viewer := w.login(w.UserWith(authpb.Role_ROLE_VIEWER, "shop"))
	viewer.sees(nil, certificate, store, app)
	if answer := viewer.ask(nil).String(); strings.Contains(answer, "account 4711") {
		t.Errorf("a viewer gets %s", answer)
	}
	// A job does not see the store, and so gets the problem that the store has caused.
	_, token := w.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"})
	w.login(token).sees(shop(""), "volume/behind/data/", app)
}

func TestNoKindNamesAProjectToAStranger(t *testing.T) {
	for kind, x := range examples() {
		w := newWorld(t)
		put(w, &projectpb.Project{Name: "blog"})
		x.raise(w)
		answer := w.login(w.UserWith(authpb.Role_ROLE_DEVELOPER, "blog")).ask(nil).String()
		if strings.Contains(answer, "shop") {
			t.Errorf("%s: %s", kind, answer)
		}
	}
}

func TestACheckNeitherRaisesNorHidesAFailure(t *testing.T) {
	w := newWorld(t)
	admin := w.login(w.User)
	w.job("1", jobpb.Operation_OPERATION_INIT, "", jobpb.State_STATE_FAILED)
	admin.sees(nil)
	w.job("2", jobpb.Operation_OPERATION_UP, "web", jobpb.State_STATE_FAILED)
	w.job("3", jobpb.Operation_OPERATION_INIT, "web", jobpb.State_STATE_SUCCEEDED)
	admin.sees(nil, "deployment/job/shop/web/default/")
	w.job("4", jobpb.Operation_OPERATION_UP, "web", jobpb.State_STATE_SUCCEEDED)
	admin.sees(nil)
}

// The seeds select problems that happen together.
func TestEveryHiddenProblemHasACauseThatIsShown(t *testing.T) {
	all := examples()
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t)
		for _, kind := range slices.Sorted(maps.Keys(all)) {
			if r.IntN(3) == 0 {
				all[kind].raise(w)
			}
		}
		tx := w.Store.Read()
		input := problems.Input{State: tx, Now: time.Now(), Servers: w.servers, Vitals: w.vitals, URL: w.URL}
		report := problems.Find(input)
		if got, want := problems.FindWarnings(input).Warnings(shop("web")), report.Warnings(shop("web")); !slices.Equal(got, want) {
			t.Errorf("seed %d: the warnings are %q, want %q", seed, got, want)
		}
		for _, token := range []*authpb.Token{nil, {Kind: authpb.TokenKind_TOKEN_KIND_USER}} {
			shown := map[string]*deploymentpb.Problem{}
			for _, p := range report.List(tx, token) {
				if p.GetCause() == "" {
					shown[p.GetKey()] = p
				} else if cause := shown[p.GetCause()]; cause.GetSeverity() < p.GetSeverity() {
					t.Errorf("seed %d: %v is hidden behind %v", seed, p, cause)
				}
			}
		}
	}
}

func TestTheCostOfAnAppDoesNotGrowWithTheirNumber(t *testing.T) {
	allocations := func(apps int) float64 {
		w := newWorld(t)
		for i := range apps {
			name := fmt.Sprint("app", i)
			w.deploy(name, name)
			w.volume(name, func(v *copiespb.Volume) { v.Removed = true })
		}
		input := problems.Input{State: w.Store.Read(), Now: time.Now(), Servers: w.servers, URL: w.URL}
		return testing.AllocsPerRun(3, func() { problems.Find(input) }) / float64(apps)
	}
	if few, many := allocations(30), allocations(300); many > 1.5*few {
		t.Errorf("an app takes %.0f allocations among few, and %.0f among many", few, many)
	}
}

func TestTheStatusShowsTheRestartsThatTheLeaderHasCounted(t *testing.T) {
	w := newWorld(t)
	key := examples()[problems.AppRestarting].key
	put(w, &notifypb.Alert{Event: &notifypb.Event{Key: key, Detail: "an instance has started the app 9 times", Since: in(0)}})
	w.login(w.User).sees(nil, key)
}

func TestTheStatusShowsRestartsWithoutATarget(t *testing.T) {
	w := newWorld(t)
	w.restarts.Store = w.Store
	w.restarts.Now = time.Now
	var counting sync.WaitGroup
	counting.Go(func() { _ = w.restarts.Run(t.Context()) })
	t.Cleanup(counting.Wait)
	wait.For(t, time.Minute, "the first count", func() bool { return w.restarts.Latest() != nil })
	w.login(w.User).sees(nil)
	edit(w, w.Store.Read().Instance("web1"), func(i *deploymentpb.Instance) { i.ChildStarts = 9 })
	wait.For(t, time.Minute, "the next count", func() bool { return len(w.restarts.Latest().Times["web1"]) > 0 })
	w.login(w.User).sees(nil, examples()[problems.AppRestarting].key)
}

func TestFailoversAreNoRestartsOfAnApp(t *testing.T) {
	w := newWorld(t)
	restarting := examples()[problems.AppRestarting]
	restarting.raise(w)
	w.login(w.User).sees(nil, restarting.key)

	w.machine("a", func(m *machinepb.Machine) { m.RecoveredAt = in(0) })
	w.login(w.User).sees(nil)
}

func TestAFailedJobOfTheClusterLeavesTheStatusWhenItsMachineIsBack(t *testing.T) {
	w := newWorld(t)
	work := &jobpb.MachineWork{Host: "c", Action: jobpb.MachineWork_ACTION_DRAIN}
	put(w, &jobpb.Job{
		Id: "1", State: jobpb.State_STATE_FAILED, Error: "the swarm has no leader", CreatedAt: in(-time.Minute), EndedAt: in(0),
		Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_MACHINE, Machine: work},
	})
	if status := w.login(w.User).status(); !strings.Contains(status, "the swarm has no leader") {
		t.Errorf("the status lacks the failed job:\n%s", status)
	}

	w.machine("c", func(m *machinepb.Machine) { m.RecoveredAt = in(0) })
	w.login(w.User).sees(nil)
}

func TestAMachineServiceThatNoServerHearsIsAProblem(t *testing.T) {
	w := newWorld(t)
	w.vitals["id-a"].Vitals.SilentMachines = []string{"b", "c"}
	w.vitals["id-b"].Vitals.SilentMachines = []string{"a", "b", "c"}
	w.login(w.User).sees(nil) // The server c hears b, or is of an older release.
	w.vitals["id-c"].Vitals.SilentMachines = []string{"a", "b"}
	w.login(w.User).sees(nil, "server/machine/b/")
	w.machine("b", func(m *machinepb.Machine) { m.ReportedAt = in(0) })
	w.login(w.User).sees(nil)
}
