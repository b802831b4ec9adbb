package fsm_test

import (
	"slices"
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

func limitedToken(id string, workspaces ...string) *commandpb.TokenCreate {
	return &commandpb.TokenCreate{Token: &authpb.Token{
		Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER, Workspaces: workspaces,
	}}
}

func TestNobodyWidensALimitToWorkspaces(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 4}))
	m.refused(errs.Unimplemented, m.do(limitedToken("early", "staging")))
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 5}))
	m.ok(m.do(limitedToken("carol", "pr-*", "staging")))
	session := limitedToken("session", "default")
	session.Token.Session = true
	m.ok(m.as("carol", session))
	m.ok(m.as("session", limitedToken("child")))
	for _, id := range []string{"carol", "session", "child"} {
		if got := m.store.Read().Token(id).GetWorkspaces(); !slices.Equal(got, []string{"pr-*", "staging"}) {
			t.Errorf("%s is for %q", id, got)
		}
		for _, wider := range []string{"default", "pr*", "staging*", "staging2", "Staging", "staging default"} {
			m.refused(errs.PermissionDenied, m.as(id, limitedToken("wider", strings.Fields(wider)...)))
		}
		m.ok(m.as(id, limitedToken("of-"+id, "pr-1*", "pr-2")))
	}
	admin := limitedToken("limited-admin", "staging")
	admin.Token.Role = authpb.Role_ROLE_ADMIN
	m.refused(errs.Invalid, m.do(admin))
}

func TestLimitedTokenLeavesTheFollowedBranches(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(limitedToken("carol", "staging", "trial")))
	m.ok(m.applySource(&gitpb.Source{Url: repoURL, Branches: []*gitpb.Branch{follows("staging", "beta")}}))
	destroy := func(workspace string) *commandpb.Result {
		return m.as("carol", &commandpb.JobSubmit{Id: workspace, Spec: &jobpb.Spec{
			Operation: jobpb.Operation_OPERATION_WORKSPACE_DESTROY, Project: "shop", Workspace: workspace,
		}})
	}
	m.refused(errs.PermissionDenied, destroy("staging"))
	m.ok(destroy("trial"))
}
