package fsm_test

import (
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

func TestDestroyingAnAppLeavesTheRestOfItsProject(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"other"}}))
	other := &apppb.Ref{Project: "shop", App: "other", Workspace: "default"}
	m.deployed("d1")
	m.deploy("d2", other, nil)
	m.ok(m.do(addDomain("shop.test")))
	m.ok(m.do(addPath("shop.test", "/other", "shop", "other", "default")))
	m.ok(m.do(&commandpb.JobSubmit{Id: "j", Spec: spec(jobpb.Operation_OPERATION_UP)}))
	for _, app := range []string{"", "web", "other"} {
		m.ok(m.do(&commandpb.ConfigSet{Changes: []*configpb.Change{set(&configpb.Scope{Project: "shop", App: app}, "K", "x")}}))
	}

	destroy := &commandpb.AppDestroy{Project: "shop", App: "web"}
	m.refused(errs.Invalid, m.do(&commandpb.AppDestroy{Project: "shop"}))
	m.refused(errs.Conflict, m.do(destroy))
	m.ok(m.do(&commandpb.PathDelete{Host: "shop.test", Path: "/other"}))
	m.refused(errs.Conflict, m.do(destroy))
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "d1"}))
	m.refused(errs.Conflict, m.do(destroy))
	m.ok(m.do(&commandpb.JobCancel{Id: "j"}))
	m.ok(m.do(destroy))
	m.refused(errs.NotFound, m.do(destroy))

	tx := m.store.Read()
	if tx.Deployment("d1") != nil || tx.Job("j") != nil || tx.Counters(shopRef()) != nil || m.hostnames(shopRef()) != "[]" {
		t.Error("rows of the app are left")
	}
	if tx.Deployment("d2") == nil || tx.Counters(other) == nil || m.hostnames(other) == "[]" || len(tx.ProjectVariables("shop")) != 2 {
		t.Error("rows of the project or of its other app are gone")
	}
}

func TestAnAppThatTakesNoRequestsGetsNoHostname(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(addDomain("early.test"))) // before the first deployment
	for id, d := range map[string]*deploymentpb.Deployment{
		"worker": {Entrypoint: true, Service: &deploymentpb.Service{Worker: true}}, "bare": {},
	} {
		d.Id, d.App = id, shopRef()
		create := &commandpb.DeploymentCreate{Deployment: d}
		if d.GetEntrypoint() {
			create.Token = &authpb.Token{Id: "t-" + id}
		}
		m.ok(m.do(create))
		m.ok(m.do(&commandpb.DeploymentFinish{Id: id}))
		m.release(id, nil)
		m.refused(errs.Conflict, m.do(addDomain("shop.test")))
		m.refused(errs.Conflict, m.do(addPath("early.test", "/api", "shop", "web", "default")))
		m.refused(errs.Conflict, m.do(&commandpb.HostnameRedirect{Hostname: &hostnamepb.Hostname{Name: "www.test", App: shopRef(), Redirect: "early.test"}}))
	}
}

func TestJobsOfAnAppIncludeThoseForItsWholeProject(t *testing.T) {
	m := newShop(t)
	m.withRunner("r")
	m.running("j", "r", &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"})
	m.ok(m.do(&commandpb.JobStage{Fence: fenceOf("j", 1), Stage: &jobpb.Stage{Name: "build", App: "web"}}))
	m.ok(m.do(&commandpb.JobFinish{Fence: fenceOf("j", 1), State: jobpb.State_STATE_FAILED}))
	for app, want := range map[string]int{"web": 1, "api": 0, "": 1} {
		if got := m.store.Read().Jobs(state.JobFilter{Project: "shop", App: app}); len(got) != want {
			t.Errorf("app %q has the jobs %v", app, got)
		}
	}
}
