package fsm_test

import (
	"slices"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

func privilegedIn(workspaces ...string) []*projectpb.LimitedAllowance {
	return []*projectpb.LimitedAllowance{{Name: "privileged", Workspaces: workspaces}}
}

func TestAnAllowanceCanBeLimitedToWorkspaces(t *testing.T) {
	m := newShop(t)
	change := func(request *projectpb.AllowRequest) *commandpb.Result {
		request.Project = "shop"
		return m.do(&commandpb.ProjectAllow{Request: request})
	}
	want := func(allowed ...string) {
		t.Helper()
		for _, workspace := range []string{"default", "staging", "eu-1"} {
			got := slices.Contains(m.store.Read().AllowancesIn("shop", workspace).Granted(), "privileged")
			if got != slices.Contains(allowed, workspace) {
				t.Errorf("privileged in %s: %t", workspace, got)
			}
		}
	}
	m.ok(change(&projectpb.AllowRequest{AllowIn: privilegedIn("default", "eu-*")}))
	want("default", "eu-1")
	deploy := func(workspace string) *commandpb.Result {
		d := &deploymentpb.Deployment{Id: workspace, App: shopRef(), Demands: &deploymentpb.Demands{Allowances: []string{"privileged"}}}
		d.App.Workspace = workspace
		return m.do(&commandpb.DeploymentCreate{Deployment: d})
	}
	m.refused(errs.PermissionDenied, deploy("staging"))
	m.ok(deploy("default"))

	m.refused(errs.Conflict, change(&projectpb.AllowRequest{DenyIn: privilegedIn("eu-1")}))
	m.ok(change(&projectpb.AllowRequest{DenyIn: privilegedIn("eu-*")}))
	want("default")
	m.ok(change(&projectpb.AllowRequest{Allow: []string{"privileged"}}))
	m.refused(errs.Conflict, change(&projectpb.AllowRequest{AllowIn: privilegedIn("default")}))
	want("default", "staging", "eu-1")
	m.ok(change(&projectpb.AllowRequest{Deny: []string{"privileged"}}))
	want()
}

func TestARehearsalHasTheRightsOfItsSource(t *testing.T) {
	m := newShop(t)
	m.addDeveloper("production", nil, "default")
	m.addDeveloper("staging", nil, "staging", "rehearsal-*")
	m.ok(m.do(&commandpb.ProjectAllow{Request: &projectpb.AllowRequest{Project: "shop", AllowIn: privilegedIn("default")}}))
	entry := m.store.Begin()
	state.Put(entry.Command(), &projectpb.Fork{Project: "shop", Workspace: "rehearsal-1", From: "default", IsTest: true, IsRehearsal: true})
	m.index++
	entry.Commit(m.index, m.now)
	destroy := &commandpb.JobSubmit{Id: "destroy", Spec: &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_WORKSPACE_DESTROY, Project: "shop", Workspace: "rehearsal-1",
	}}
	m.refused(errs.PermissionDenied, m.as("staging", destroy))
	m.ok(m.as("production", destroy))
	tx := m.store.Read()
	if !slices.Contains(tx.AllowancesIn("shop", "rehearsal-1").Granted(), "privileged") {
		t.Error("the rehearsal lacks the allowance of its source")
	}
	forkIsGone := func(string, string) string { return "" }
	for id, want := range map[string]bool{"production": true, "staging": false} {
		if got := access.OfToken(tx.Token(id)).WithTests(forkIsGone).Sees(state.ObjectOf(tx.Job("destroy"))); got != want {
			t.Errorf("the token %s sees the job afterward: %t", id, got)
		}
	}
}
