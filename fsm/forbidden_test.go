package fsm_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/allowance"
)

func (m *machine) shopForbids(want ...string) {
	m.Helper()
	if got := allowance.Forbidden(m.store.Read().Project("shop").GetAllowances()); !slices.Equal(got, want) {
		m.Fatalf("confined jobs lack %q, want %q", got, want)
	}
}

func TestProjectsFromBeforeTheUpgradeAreNotConfined(t *testing.T) {
	for name, before := range map[string]func(m *machine){
		"of release 0.2": func(*machine) {},
		"of release 0.3": func(m *machine) {
			m.ok(m.do(destroyShop()))
			m.ok(m.do(&commandpb.ProjectApply{Name: "shop"}))
		},
		"changed by an admin": func(m *machine) { m.ok(m.do(allowShop(nil, []string{allowance.DockerSocket}))) },
	} {
		t.Run(name, func(t *testing.T) {
			m := newOldShop(t)
			m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 5}))
			before(m)
			then := m.saved()
			m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 6}))
			m.ok(m.do(allowShop([]string{allowance.Devices}, nil)))
			m.shopForbids()

			m.ok(m.do(allowShop(nil, []string{allowance.Directories})))
			m.restoreFrom(then)
			m.shopForbids(allowance.Directories)

			m.ok(m.do(destroyShop()))
			m.restoreFrom(then)
			m.shopForbids()

			m.ok(m.do(destroyShop()))
			m.ok(m.do(&commandpb.ProjectApply{Name: "shop"}))
			m.shopForbids(allowance.OfConfined()...)
		})
	}
}

func TestAnOlderProjectLacksExactlyWhatWasDeniedLast(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := newShop(withoutTwin{t})
		denied := map[string]bool{}
		for range 15 {
			name := allowance.All()[random.IntN(len(allowance.All()))]
			denied[name] = random.IntN(2) == 0
			if denied[name] {
				m.do(allowShop(nil, []string{name}))
			} else {
				m.do(allowShop([]string{name}, nil))
			}
			m.shopForbids(slices.DeleteFunc(allowance.OfConfined(), func(name string) bool { return !denied[name] })...)
		}
	}
}

// newConfinedShop has the developers "all", "project" and "staging", who are named after their limits.
func newConfinedShop(t *testing.T) *machine {
	m := newShop(t)
	m.ok(m.do(allowShop(nil, allowance.OfConfined())))
	m.ok(m.do(limitedToken("all")))
	m.ok(m.do(limitedToken("staging", "staging")))
	forProject := limitedToken("project")
	forProject.Token.Projects = []string{"shop"}
	m.ok(m.do(forProject))
	return m
}

func (m *machine) wantConfined(job string, runner *runnerpb.Runner, want bool) {
	m.Helper()
	tx := m.store.Read()
	if got := tx.Forbidden(runner, tx.Job(job)); tx.Job(job) == nil || (len(got) > 0) != want {
		m.Errorf("on runner %v, %q is forbidden to the job %v", runner, got, tx.Job(job))
	}
}

func TestJobsOfLimitedTokensAreConfinedExceptOnTheirOwnComputer(t *testing.T) {
	for token, want := range map[string]bool{"all": false, "project": true, "staging": true} {
		m := newConfinedShop(t)
		spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_DESTROY, Project: "shop", Workspace: "staging"}
		m.ok(m.as(token, &commandpb.JobSubmit{Id: "first", Spec: spec}))
		m.wantConfined("first", &runnerpb.Runner{}, want)
		m.wantConfined("first", &runnerpb.Runner{Local: true, TokenId: "another"}, want)
		m.wantConfined("first", &runnerpb.Runner{Local: true, TokenId: token}, false)

		m.withRunner("shared")
		m.ok(m.lead(&commandpb.JobAssign{Id: "first", RunnerId: "shared", Credential: &jobpb.Credential{}}))
		m.ok(m.as(commandpb.JobTokenID("first", 1), &commandpb.JobSubmit{Id: "second", Spec: spec}))
		m.wantConfined("second", &runnerpb.Runner{}, want)
	}
}

func TestPushesAreConfinedIfALimitedTokenHasChosenTheRepository(t *testing.T) {
	m := newConfinedShop(t)
	for _, token := range []string{"project", "all"} {
		source := &gitpb.Source{Url: repoURL, Branches: []*gitpb.Branch{follows("default", "main")}}
		m.ok(m.as(token, &commandpb.ProjectApply{Name: "shop", Source: source}))
		m.ok(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "main"), "commit-"+token, token)}}))
		m.wantConfined(token, &runnerpb.Runner{}, token == "project")
	}
}

func TestALimitedTokenChoosesNoProgramForBackups(t *testing.T) {
	m := newConfinedShop(t)
	m.ok(m.deployVolume("d1", "shop", "default", "shop_data", "a"))
	configure := func(token, image string) *commandpb.Result {
		schedule := &commandpb.VolumeSchedule{Id: "b1", Schedule: &volumepb.Schedule{Volume: "data", Image: image}}
		return m.as(token, &commandpb.VolumeConfigure{App: shopRef(), Schedules: []*commandpb.VolumeSchedule{schedule}})
	}
	m.refused(errs.PermissionDenied, configure("project", "team/tools"))
	m.refused(errs.PermissionDenied, configure("project", "restic/restic:0.17.3@sha256:0123"))
	m.ok(configure("project", "restic/restic:0.17.3"))
	m.ok(configure("all", "team/tools"))
	m.unchanged(configure("project", "team/tools"))
}

func TestALimitedTokenGetsNoVolumesOfADatabaseByASimilarID(t *testing.T) {
	m := newConfinedShop(t)
	create := func(id, workspace string) *commandpb.Result {
		apply := applyDatabase(id, "db", databasepb.State_STATE_CREATING)
		apply.Database.App.Workspace = workspace
		return m.as("project", apply)
	}
	m.ok(create("1ABCDEFGH", "default"))
	m.refused(errs.AlreadyExists, create("2abcdefgh", "staging"))
	m.ok(create("2ZBCDEFGH", "staging"))
}

func TestATemplateStaysConfinedForAdminsAndAfterEdits(t *testing.T) {
	m := newConfinedShop(t)
	storeAndCheck := func(job string, fromCatalog, wantConfined bool) {
		t.Helper()
		files := &projectpb.StoredFiles{Names: []string{"compose.yaml"}, Sealed: []byte(job), FromCatalog: fromCatalog}
		m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Files: files}))
		m.ok(m.do(&commandpb.JobSubmit{Id: job, Spec: &jobpb.Spec{
			Operation: jobpb.Operation_OPERATION_INIT, Project: "shop", Workspace: "default",
			FilesVersion: m.store.Read().Project("shop").GetFiles().GetVersion(),
		}}))
		m.wantConfined(job, &runnerpb.Runner{}, wantConfined)
	}
	storeAndCheck("own", false, false)
	storeAndCheck("template", true, true)
	storeAndCheck("edited", false, true)
	m.ok(m.do(allowShop(allowance.OfConfined(), nil)))
	storeAndCheck("allowed", false, false)
}
