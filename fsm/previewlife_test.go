package fsm_test

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/previewpb"
	"waypoint/errs"
	"waypoint/test/must"
)

// The steps of previews are tested with the leader's tasks, in agent/leader/previews.

// previewCommand draws a command about previews.
func (d drawer) previewCommand() proto.Message {
	pull := &previewpb.PullRequest{Number: pick[uint64](d, "number", 1, 1, 2), Commit: d.id("c")}
	job := d.id("j")
	report := &commandpb.PreviewReport{Project: "shop", ProjectVersion: d.m.store.Read().Project("shop").GetVersion(), JobId: job}
	switch pick(d, "of a preview", "on", "open", "push", "advance", "gone", "destroy", "off", "prepared", "problem", "declined") {
	case "on":
		return previewsFrom(pick(d, "from", "", "default", "prod"))
	case "off":
		return &commandpb.PreviewConfigure{Project: "shop"}
	case "open":
		return &commandpb.PreviewOpen{Project: "shop", PullRequest: pull, JobId: job}
	case "destroy":
		return &commandpb.PreviewDestroy{Project: "shop", Number: pull.Number, JobId: job}
	case "advance":
		return &commandpb.PreviewAdvance{Project: "shop", Workspace: previewpb.Workspace(pull.Number), JobId: job}
	case "prepared":
		return &commandpb.PreviewPrepared{}
	case "push":
		report.Finding = &commandpb.PreviewReport_Open{Open: pull}
	case "gone":
		report.Finding = &commandpb.PreviewReport_Gone{Gone: pull.Number}
	case "declined":
		all := []*notifypb.Declined{{Number: pull.Number, Commit: pull.Commit, Reason: notifypb.Declined_REASON_BOT}}
		report.Finding = &commandpb.PreviewReport_Declined{Declined: &commandpb.DeclinedPullRequests{All: all}}
	case "problem":
		report.Finding = &commandpb.PreviewReport_Problem{Problem: d.failure()}
	}
	return report
}

func previewsFrom(workspace string) *commandpb.PreviewConfigure {
	return &commandpb.PreviewConfigure{Project: "shop", Settings: &previewpb.Settings{From: workspace, Limit: 1}}
}

func openPull(number uint64) *commandpb.PreviewOpen {
	return &commandpb.PreviewOpen{Project: "shop", PullRequest: &previewpb.PullRequest{Number: number}, JobId: "copy"}
}

func variableOfWorkspace(workspace string, remove bool) *commandpb.ConfigSet {
	scope := &configpb.Scope{Project: "shop", Workspace: workspace}
	return &commandpb.ConfigSet{Changes: []*configpb.Change{{Scope: scope, Name: "A", Sealed: []byte("x"), Delete: remove}}}
}

func TestOnlyTrustedJobsRecordThePreviewBlock(t *testing.T) {
	type source = deploymentpb.Source
	both := []*gitpb.Branch{{Workspace: "beta", Ref: "next"}, {Workspace: "default", Ref: "main"}}
	for name, c := range map[string]struct {
		branches         []*gitpb.Branch
		token, workspace string
		source           *source
		counts           bool
	}{
		"the branch of default":       {both, userToken, "default", &source{Url: repoURL, Ref: "main"}, true},
		"the only branch":             {both[:1], userToken, "beta", &source{Url: repoURL, Ref: "next"}, true},
		"another followed branch":     {both, userToken, "beta", &source{Url: repoURL, Ref: "next"}, false},
		"another ref":                 {both, userToken, "default", &source{Url: repoURL, Ref: "x"}, false},
		"another commit":              {both, userToken, "default", &source{Url: repoURL, Ref: "main", Commit: "c"}, false},
		"another folder":              {both, userToken, "default", &source{Url: repoURL, Ref: "main", Path: "x"}, false},
		"another repository":          {both, userToken, "default", &source{Url: repoURL + "2", Ref: "main"}, false},
		"a directory beside a branch": {both, userToken, "default", nil, false},
		"a limited token on a branch": {both, "limited", "default", &source{Url: repoURL, Ref: "main"}, false},
		"a directory":                 {nil, userToken, "default", nil, true},
		"a workspace of one's own":    {nil, userToken, "ann", nil, false},
		"a limited token":             {nil, "limited", "default", nil, false},
		"a preview":                   {nil, userToken, "pr-1", nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t)
			m.withRunner("r")
			m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{
				Id: "limited", Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER,
				Projects: []string{"shop"}, Workspaces: []string{"default"},
			}}))
			m.refused(errs.PermissionDenied, m.as("limited", previewsFrom("")))
			m.ok(m.do(previewsFrom("")))
			m.ok(m.do(openPull(1)))
			if c.branches != nil {
				m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Source: &gitpb.Source{Url: repoURL, Branches: c.branches}}))
				m.refused(errs.Conflict, m.do(previewsFrom("prod")))
			}
			up := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: c.workspace, Source: c.source}
			m.ok(m.as(c.token, &commandpb.JobSubmit{Id: "up", Spec: up}))
			m.ok(m.lead(&commandpb.JobAssign{Id: "up", RunnerId: "r"}))
			if result := m.asUp(previewsFrom("prod")); c.counts {
				m.ok(result)
			} else {
				m.refused(errs.PermissionDenied, result)
			}
		})
	}
}

func TestUsersCannotSkipTheStepsOfAPreview(t *testing.T) {
	m := newShop(t)
	up := func(workspace string) *commandpb.Result {
		return m.do(&commandpb.JobSubmit{Id: "up", Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: workspace}})
	}
	m.refused(errs.Conflict, m.do(openPull(1))) // Previews are off.
	m.ok(m.do(variableOfWorkspace("staging", false)))
	m.ok(m.do(variableOfWorkspace("pr-3", false)))
	m.ok(m.do(previewsFrom("staging")))
	m.refused(errs.AlreadyExists, m.do(openPull(3)))
	m.refused(errs.Conflict, m.do(&commandpb.PreviewDestroy{Project: "shop", Number: 3, JobId: "destroy"}))

	m.ok(m.do(openPull(1)))
	m.ok(m.do(openPull(2)))
	m.refused(errs.Conflict, up("pr-1")) // It is being copied.
	m.refused(errs.Conflict, up("pr-2")) // It waits.
	follow := &gitpb.Source{Url: repoURL, Branches: []*gitpb.Branch{{Workspace: "pr-2"}}}
	m.refused(errs.Conflict, m.do(&commandpb.ProjectApply{Name: "shop", Source: follow}))

	m.ok(m.do(&commandpb.PreviewDestroy{Project: "shop", Number: 1, JobId: "destroy"}))
	m.refused(errs.Conflict, up("pr-1"))
	m.refused(errs.Conflict, m.do(openPull(1)))
	m.ok(m.do(&commandpb.JobCancel{Id: "destroy"}))
	m.refused(errs.Conflict, m.do(&commandpb.ProjectDestroy{Name: "shop"}))
}

func TestARestoreBringsBackNothingOfPreviews(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(previewsFrom("")))
	m.ok(m.do(openPull(1)))
	m.ok(m.do(variableOfWorkspace("pr-1", false)))
	saved, err := m.store.Read().Configuration(bytes.NewReader(m.snapshot()), 1<<20)
	must.NoError(t, err)
	m.ok(m.do(variableOfWorkspace("pr-1", true)))
	m.ok(m.do(&commandpb.PreviewDestroy{Project: "shop", Number: 1, JobId: "destroy"}))
	m.ok(m.do(&commandpb.PreviewConfigure{Project: "shop"}))

	plan := m.planRestore(saved)
	if len(plan.Changes) > 0 {
		t.Errorf("the restore changes %v", plan.Changes)
	}
}

func TestOnlyPreviewsMadeAfterTheUpgradeNeedALogin(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 5}))
	m.ok(m.do(previewsFrom("default")))
	m.ok(m.do(openPull(1)))
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 6}))
	m.ok(m.do(openPull(2)))
	for _, public := range []bool{true, false} {
		block := previewsFrom("default")
		block.Settings.Public = public
		m.ok(m.do(block))
		tx := m.store.Read()
		if tx.Preview("shop", "pr-1").NeedsLogin() || tx.Preview("shop", "pr-2").NeedsLogin() == public {
			t.Errorf("with public = %t, the previews are %v", public, tx.Previews("shop"))
		}
	}
}

func TestOnlyTheJobThatDeploysAPreviewPreparesIt(t *testing.T) {
	m := newShop(t)
	m.servesTag("v1", "wiki@sha256:1")
	m.withRunner("shared")
	configure := previewsFrom("default")
	configure.Settings.Prepare, configure.Settings.PrepareApp = []string{"anonymize"}, "web"
	m.ok(m.do(configure))
	m.ok(m.do(openPull(1)))
	preview := func() *previewpb.Preview { return m.store.Read().Preview("shop", "pr-1") }

	m.ok(m.lead(&commandpb.JobAssign{Id: "copy", RunnerId: "shared"}))
	m.refused(errs.PermissionDenied, m.as(commandpb.JobTokenID("copy", 1), &commandpb.PreviewPrepared{}))
	m.ok(m.as(node1, &commandpb.JobFinish{Fence: fenceOf("copy", 1), State: jobpb.State_STATE_SUCCEEDED}))
	m.ok(m.lead(&commandpb.PreviewAdvance{Project: "shop", Workspace: "pr-1", JobId: "unused"}))
	m.duringJob(jobpb.Operation_OPERATION_UP, "default", func(token string) {
		m.refused(errs.PermissionDenied, m.as(token, &commandpb.PreviewPrepared{}))
	})
	if preview().GetPrepared() {
		t.Fatalf("before its deployment, the preview is %v", preview())
	}

	m.duringJob(jobpb.Operation_OPERATION_UP, "pr-1", func(token string) {
		m.ok(m.as(token, &commandpb.PreviewPrepared{}), "pr-1")
	})
	if !preview().GetPrepared() {
		t.Errorf("after its deployment, the preview is %v", preview())
	}
}
