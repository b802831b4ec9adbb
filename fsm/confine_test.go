package fsm_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/errs"
	"waypoint/internal/allowance"
)

func (m *machine) withEmptyPreviews(numbers ...uint64) *machine {
	m.Helper()
	m.ok(m.do(&commandpb.PreviewConfigure{Project: "shop", Settings: &previewpb.Settings{Limit: 5}}))
	for _, n := range numbers {
		m.ok(m.do(&commandpb.PreviewOpen{Project: "shop", PullRequest: &previewpb.PullRequest{Number: n}, JobId: "unused"}))
	}
	m.withRunner("shared")
	return m
}

func webOfWorkspace(name string) *apppb.Ref {
	return &apppb.Ref{Project: "shop", App: "web", Workspace: name}
}

// duringJob calls fn with the credential of a job, which then succeeds.
func (m *machine) duringJob(operation jobpb.Operation, workspace string, fn func(token string)) {
	m.Helper()
	id := fmt.Sprint("job", m.index)
	m.running(id, "shared", &jobpb.Spec{Operation: operation, Project: "shop", Workspace: workspace})
	fn(commandpb.JobTokenID(id, 1))
	m.ok(m.as(node1, &commandpb.JobFinish{Fence: &deploymentpb.Fence{JobId: id, Attempt: 1}, State: jobpb.State_STATE_SUCCEEDED}))
}

func (m *machine) removeEmptyWorkspace(name string) {
	m.Helper()
	m.duringJob(jobpb.Operation_OPERATION_WORKSPACE_DESTROY, name, func(token string) {
		m.ok(m.as(token, &commandpb.WorkspaceForget{}))
	})
	m.lead(&commandpb.PreviewAdvance{Project: "shop", Workspace: name, JobId: "unused"})
}

func TestNewWorkspacesWithTheNamesOfPreviewsAreRefused(t *testing.T) {
	m := newShop(t)
	m.deploy("old", webOfWorkspace("pr-1"), nil)
	m.withEmptyPreviews(7)
	up := func(workspace string) *commandpb.Result {
		spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: workspace}
		return m.do(&commandpb.JobSubmit{Id: workspace, Spec: spec})
	}
	ref := webOfWorkspace("pr-8")
	m.set(&configpb.Scope{Project: "shop", Workspace: "pr-8"}, "A", "1")
	m.refused(errs.PermissionDenied, m.do(&commandpb.BuildCreate{Build: &deploymentpb.Build{Id: "b", App: ref}}))
	m.refused(errs.PermissionDenied, m.do(&commandpb.DatabaseApply{Database: &databasepb.Database{Id: "db", App: ref}}))
	m.refused(errs.PermissionDenied, up("pr-8"))
	m.refused(errs.PermissionDenied, up("pr-x"))
	for _, workspace := range []string{"pr-1", "pr-7", "prod"} {
		m.ok(up(workspace))
	}
}

func TestATokenForPreviewsBeginsNoWorkspaceWhilePreviewsAreOff(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(limitedToken("ci", "pr-*")))
	up := &commandpb.JobSubmit{Id: "j", Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "pr-8"}}
	m.refused(errs.PermissionDenied, m.as("ci", up))
	m.ok(m.do(up))
}

func TestATokenForPreviewsGetsNoJobByDestroyingWhatIsNoPreview(t *testing.T) {
	m := newShop(t).withEmptyPreviews(7)
	m.ok(m.do(limitedToken("ci", "pr-*")))
	destroy := func(workspace string) *commandpb.JobSubmit {
		spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_WORKSPACE_DESTROY, Project: "shop", Workspace: workspace}
		return &commandpb.JobSubmit{Id: workspace, Spec: spec}
	}
	m.refused(errs.PermissionDenied, m.as("ci", destroy("pr-8")))
	m.ok(m.do(destroy("pr-8")))
	m.ok(m.as("ci", destroy("pr-7")))
}

func TestATokenForPreviewsDeploysNoDirectoryOfASharedRunner(t *testing.T) {
	m := newShop(t).withEmptyPreviews(7)
	m.ok(m.do(limitedToken("ci", "pr-*")))
	upOn := func(runner string) *commandpb.Result {
		return m.as("ci", &commandpb.JobSubmit{Id: "j", Spec: &jobpb.Spec{
			Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "pr-7",
			Folder: "/srv/shop", Target: &jobpb.Target{RunnerId: runner},
		}})
	}
	m.refused(errs.PermissionDenied, upOn(""))
	m.refused(errs.PermissionDenied, upOn("shared"))
	m.ok(upOn("own"))
}

func TestNothingOutlivesThePreviewThatConfinesIt(t *testing.T) {
	m := newShop(t).withEmptyPreviews(7)
	staysFor := func(what string) {
		t.Helper()
		if m.store.Read().Preview("shop", "pr-7").GetDueAt() == nil {
			t.Fatalf("the removal is not repeated, although the preview has %s", what)
		}
	}
	m.duringJob(jobpb.Operation_OPERATION_NOOP, "pr-7", func(string) {
		m.removeEmptyWorkspace("pr-7")
		staysFor("a running job")
	})
	m.deploy("late", webOfWorkspace("pr-7"), nil)
	m.duringJob(jobpb.Operation_OPERATION_WORKSPACE_DESTROY, "pr-7", func(string) {})
	m.lead(&commandpb.PreviewAdvance{Project: "shop", Workspace: "pr-7", JobId: "unused"})
	staysFor("a deployment")
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "late"}))
	m.removeEmptyWorkspace("pr-7")
	if left := m.store.Read().Preview("shop", "pr-7"); left != nil {
		t.Errorf("%v is left", left)
	}
}

func TestAPreviewHasNoAllowancesPortsDomainsOrStoredFiles(t *testing.T) {
	m := newShop(t).withEmptyPreviews(7)
	ref := webOfWorkspace("pr-7")
	for _, d := range []*deploymentpb.Deployment{
		{Id: "d", App: ref, Demands: &deploymentpb.Demands{Allowances: []string{allowance.DockerSocket}}},
		{Id: "d", App: ref, Ports: []*deploymentpb.PortSpec{{}}},
	} {
		m.refused(errs.PermissionDenied, m.do(&commandpb.DeploymentCreate{Deployment: d}))
	}
	m.refused(errs.Conflict, m.do(&commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: "shop.example.com", App: ref}}))
	stored := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "pr-7", FilesVersion: 1}
	m.refused(errs.PermissionDenied, m.do(&commandpb.JobSubmit{Id: "j", Spec: stored}))
}

func TestSchedulesOfAPreviewRunOnlyByHand(t *testing.T) {
	m := newShop(t).withEmptyPreviews(7)
	ref := webOfWorkspace("pr-7")
	schedules := []*deploymentpb.ScheduleSpec{reportSpec(deploymentpb.Overlap_OVERLAP_SKIP)}
	m.ok(m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d", App: ref, Schedules: schedules}}))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d"}))
	m.ok(m.do(&commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: "r", App: ref, DeploymentId: "d"}}))
	m.ok(m.do(&commandpb.ReleaseFinish{Id: "r"}))
	m.pass(time.Minute)
	m.unchanged(m.lead(&commandpb.ScheduleDue{App: ref, Name: "report", Id: "due", DueAt: m.stamp()}))
	m.ok(m.do(&commandpb.ScheduleStart{App: ref, Name: "report", Id: "asked"}))
}

func TestAppsLeaveTheProjectWithTheirLastPreview(t *testing.T) {
	m := newShop(t).withEmptyPreviews(7, 8)
	for i, apps := range []string{"x-own x-both x-merged x-configured", "x-both"} {
		m.duringJob(jobpb.Operation_OPERATION_UP, fmt.Sprint("pr-", 7+i), func(token string) {
			m.ok(m.as(token, &commandpb.ProjectApply{Name: "shop", Apps: strings.Fields("web " + apps)}))
		})
	}
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"x-merged"}}))
	m.set(&configpb.Scope{Project: "shop", App: "x-configured"}, "A", "1")
	for i, want := range []string{"web[] x-both[pr-8] x-configured[] x-merged[]", "web[] x-configured[] x-merged[]"} {
		m.removeEmptyWorkspace(fmt.Sprint("pr-", 7+i))
		got := ""
		for _, app := range m.store.Read().Project("shop").GetApps() {
			got += fmt.Sprintf(" %s%v", app.GetName(), app.GetPreviews())
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("the apps are%s, want %s", got, want)
		}
	}
}

func TestAPasswordLastsAsLongAsThePreviewsThatItGuards(t *testing.T) {
	m := newShop(t).withEmptyPreviews(7)
	m.deployed("d")
	m.ok(m.do(&commandpb.RulesSet{App: shopRef(), SealedHtpasswd: []byte("users")}))
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "d"}))
	m.removeEmptyWorkspace("default")
	tx := m.store.Read()
	if password, _ := tx.GuardSites(tx.Preview("shop", "pr-7"), "web"); password == nil {
		t.Error("the preview is open")
	}
	m.removeEmptyWorkspace("pr-7")
	if left := m.store.Read().Sites("shop"); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}
