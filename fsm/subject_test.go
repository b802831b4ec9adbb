package fsm_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// withTokens adds tokens of users, whose IDs are their roles: "viewer", "developer",
// "blogger" (a developer of the project blog).
func (m *machine) withTokens() {
	m.Helper()
	m.ok(m.do(&commandpb.ProjectApply{Name: "blog", Apps: []string{"web"}}))
	for id, token := range map[string]*authpb.Token{
		"viewer":    {Role: authpb.Role_ROLE_VIEWER},
		"developer": {Role: authpb.Role_ROLE_DEVELOPER},
		"blogger":   {Role: authpb.Role_ROLE_DEVELOPER, Projects: []string{"blog"}},
	} {
		token.Id, token.Kind = id, authpb.TokenKind_TOKEN_KIND_USER
		m.ok(m.do(&commandpb.TokenCreate{Token: token}), id)
	}
}

// Every kind of command, also a later one, is refused to a viewer and, if it names no project, to a developer.
func TestOnlyAdministratorsChangeTheCluster(t *testing.T) {
	m := newShop(withoutTwin{t})
	m.withTokens()
	fields := (&commandpb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range fields.Len() {
		for _, token := range []string{"viewer", "developer", "blogger"} {
			command := m.by(token, &commandpb.Noop{})
			r := command.ProtoReflect()
			r.Set(fields.Get(i), r.NewField(fields.Get(i)))
			switch name := fields.Get(i).Name(); name {
			case "bootstrap", "join_token_use", "recover": // their callers have no token
			case "config_set": // without a change, it is about nothing
			default:
				if result := m.apply(command)[0]; result.GetError() == nil {
					t.Errorf("an empty %s of a %s: %v", name, token, result)
				}
			}
		}
	}
}

// commandsAbout are those that name an object by its ID.
func commandsAbout(id string) []proto.Message {
	return []proto.Message{
		&commandpb.BuildFinish{Id: id}, &commandpb.ReleaseFinish{Id: id}, &commandpb.JobCancel{Id: id}, &commandpb.HostnameDelete{Name: id},
		&commandpb.DeploymentFinish{Id: id}, &commandpb.DeploymentDestroy{Id: id}, &commandpb.DeploymentRestart{Id: id}, &commandpb.DeploymentScale{Id: id},
		&commandpb.InstanceUpdate{Id: id}, &commandpb.TokenRevoke{Id: id}, &commandpb.ConsoleLease{Id: id},
	}
}

func TestObjectsOfOtherProjectsDoNotExist(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	const id = "shop.example.com" // of one object of each kind
	m.ok(m.do(&commandpb.BuildCreate{Build: &deploymentpb.Build{Id: id, App: shopRef()}}))
	m.deployed(id)
	m.ok(m.do(&commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: id, App: shopRef(), DeploymentId: id}}))
	m.ok(m.do(&commandpb.JobSubmit{Id: id, Spec: spec(jobpb.Operation_OPERATION_BUILD)}))
	m.ok(m.do(&commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: id, App: shopRef()}}))
	m.ok(m.attached(id, id, 1))
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER}}))
	missing := commandsAbout("none")
	for i, command := range commandsAbout(id) {
		hidden, none := m.as("blogger", command), m.as("blogger", missing[i])
		m.refused(errs.NotFound, hidden)
		if got := strings.ReplaceAll(hidden.GetError().GetMessage(), id, "none"); got != none.GetError().GetMessage() {
			t.Errorf("%T of a hidden object: %q; of a missing one: %q", command, got, none.GetError().GetMessage())
		}
	}
	taken := m.as("blogger", &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: id, App: &apppb.Ref{Project: "blog", App: "web", Workspace: "default"}}})
	if m.refused(errs.AlreadyExists, taken); strings.Contains(taken.GetError().GetMessage(), "\"shop\"") {
		t.Errorf("the refusal names the other project: %v", taken)
	}
}

func TestDevelopersChangeTheirProjectsOnly(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	for _, c := range []struct {
		project string
		want    errs.Kind // of the blogger's refusal
	}{{"blog", 0}, {"shop", errs.PermissionDenied}, {"none", errs.PermissionDenied}, {"", errs.PermissionDenied}} {
		ref := &apppb.Ref{Project: c.project, App: "web", Workspace: "default"}
		set := func(scope *configpb.Scope) proto.Message {
			return &commandpb.ConfigSet{Changes: []*configpb.Change{
				{Scope: &configpb.Scope{Project: "blog"}, Name: "A", Sealed: []byte("a")}, {Scope: scope, Name: "B", Sealed: []byte("b")},
			}}
		}
		for _, command := range []proto.Message{
			&commandpb.ProjectApply{Name: c.project, Apps: []string{"web"}},
			&commandpb.BuildCreate{Build: &deploymentpb.Build{Id: "b-" + c.project, App: ref}},
			&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d-" + c.project, App: ref}},
			&commandpb.JobSubmit{Id: "j-" + c.project, Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP, Project: c.project}},
			&commandpb.ConfigPolicySet{Project: c.project, App: "web"},
			set(&configpb.Scope{Project: c.project}),
			set(&configpb.Scope{Project: c.project, Workspace: "prod"}),
		} {
			if got := m.as("blogger", command).GetError(); got.GetKind() != c.want {
				t.Errorf("%T for project %q: %v, want %v", command, c.project, got, c.want)
			}
		}
	}
	m.ok(m.as("developer", &commandpb.ProjectApply{Name: "shop", Apps: []string{"new"}}))
	m.refused(errs.PermissionDenied, m.as("developer", &commandpb.ConfigSet{Changes: []*configpb.Change{{Name: "A", Sealed: []byte("a")}}}))
}

func TestATokenMakesNoTokenThatAllowsMore(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	until := timestamppb.New(m.now.Add(time.Hour))
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: "guest", Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_VIEWER, ExpiresAt: until}}))
	user, runner := authpb.TokenKind_TOKEN_KIND_USER, authpb.TokenKind_TOKEN_KIND_RUNNER
	for i, c := range []struct {
		by    string
		token *authpb.Token
		want  errs.Kind
	}{
		{userToken, &authpb.Token{Kind: user, Role: authpb.Role_ROLE_ADMIN}, 0},
		{userToken, &authpb.Token{Kind: user, Role: authpb.Role_ROLE_ADMIN, Projects: []string{"shop"}}, errs.Invalid},
		{"developer", &authpb.Token{Kind: user, Role: authpb.Role_ROLE_DEVELOPER}, 0},
		{"developer", &authpb.Token{Kind: user, Role: authpb.Role_ROLE_VIEWER, Projects: []string{"shop"}}, 0},
		{"developer", &authpb.Token{Kind: user, Role: authpb.Role_ROLE_ADMIN}, errs.PermissionDenied},
		{"developer", &authpb.Token{Kind: user}, errs.PermissionDenied},
		{"developer", &authpb.Token{Kind: runner}, errs.PermissionDenied},
		{"developer", &authpb.Token{Kind: authpb.TokenKind_TOKEN_KIND_JOIN}, errs.PermissionDenied},
		{"blogger", &authpb.Token{Kind: user, Role: authpb.Role_ROLE_DEVELOPER, Projects: []string{"blog", "shop"}}, errs.PermissionDenied},
		{"viewer", &authpb.Token{Kind: user, Role: authpb.Role_ROLE_DEVELOPER}, errs.PermissionDenied},
		{"guest", &authpb.Token{Kind: user, Role: authpb.Role_ROLE_VIEWER, ExpiresAt: timestamppb.New(m.now.Add(2 * time.Hour))}, errs.PermissionDenied},
		{runnerToken, &authpb.Token{Kind: user, Role: authpb.Role_ROLE_VIEWER}, errs.PermissionDenied},
	} {
		c.token.Id = fmt.Sprint("new", i)
		if got := m.as(c.by, &commandpb.TokenCreate{Token: c.token}).GetError(); got.GetKind() != c.want {
			t.Errorf("%s makes %v: %v, want %v", c.by, c.token, got, c.want)
		}
	}
	m.ok(m.as("blogger", &commandpb.TokenCreate{Token: &authpb.Token{Id: "friend", Kind: user, Role: authpb.Role_ROLE_VIEWER}}))
	m.ok(m.as("guest", &commandpb.TokenCreate{Token: &authpb.Token{Id: "friend2", Kind: user, Role: authpb.Role_ROLE_VIEWER}}))
	if got := m.store.Read().Token("friend").GetProjects(); len(got) != 1 || got[0] != "blog" {
		t.Errorf("the new token is for %q", got)
	}
	if got := m.store.Read().Token("friend2").GetExpiresAt(); !proto.Equal(got, until) {
		t.Errorf("the new token expires at %v, the one that made it at %v", got, until)
	}
	m.refused(errs.NotFound, m.as("viewer", &commandpb.TokenRevoke{Id: "friend"}))
	m.ok(m.as("blogger", &commandpb.TokenRevoke{Id: "friend"}))
	m.ok(m.as("blogger", &commandpb.TokenRevoke{Id: "blogger"}))
}

func TestALinkStartsOneSession(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	start := func(by, id string, link bool, lifetime time.Duration) *commandpb.Result {
		return m.as(by, &commandpb.TokenCreate{Token: &authpb.Token{
			Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Session: true, Link: link,
			Role: authpb.Role_ROLE_ADMIN, ExpiresAt: timestamppb.New(m.now.Add(lifetime)),
		}})
	}
	m.ok(start("blogger", "link", true, time.Hour))
	m.refused(errs.PermissionDenied, start("link", "copy", true, time.Hour))
	m.ok(start("link", "session", false, 12*time.Hour))
	m.refused(errs.Unauthenticated, start("link", "second", false, time.Hour))
	got := m.store.Read().Token("session")
	if got.GetRole() != authpb.Role_ROLE_DEVELOPER || got.GetExpiresAt().AsTime().Sub(m.now) < 11*time.Hour {
		t.Errorf("the session's token is %v", got)
	}
	m.ok(start("session", "onward", true, time.Hour))
	m.ok(m.do(&commandpb.TokenRevoke{Id: "blogger"}))
	m.refused(errs.Unauthenticated, start("onward", "late", false, time.Hour))
}

func TestASessionEndsWithTheTokenOfItsLogin(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	login := func(by, id string) *commandpb.Result {
		until := timestamppb.New(m.now.Add(12 * time.Hour))
		return m.as(by, &commandpb.TokenCreate{Token: &authpb.Token{Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Session: true, Role: authpb.Role_ROLE_ADMIN, ExpiresAt: until}})
	}
	m.ok(login("blogger", "session"))
	if got := m.store.Read().Token("session"); got.GetRole() != authpb.Role_ROLE_DEVELOPER || len(got.GetProjects()) != 1 || !got.GetSession() {
		t.Errorf("the session's token is %v", got)
	}
	m.refused(errs.PermissionDenied, login("session", "another"))

	// What it makes is the user's own, and outlives it.
	job := &commandpb.JobSubmit{Id: "job", Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP, Project: "blog"}}
	m.ok(m.as("session", job))
	m.ok(m.as("session", &commandpb.TokenCreate{Token: &authpb.Token{Id: "friend", Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_VIEWER}}))
	tx := m.store.Read()
	if tx.Job("job").GetCreatedBy() != "blogger" || tx.Token("friend").GetCreatedBy() != "blogger" || tx.Token("friend").GetExpiresAt() != nil {
		t.Errorf("the session made %v and %v", tx.Job("job"), tx.Token("friend"))
	}

	m.ok(m.do(&commandpb.TokenRevoke{Id: "blogger"}))
	m.refused(errs.Unauthenticated, m.as("session", &commandpb.ProjectApply{Name: "blog", Apps: []string{"new"}}))
	if tx := m.store.Read(); !tx.Revoked(tx.Token("session")) {
		t.Error("the session's token is still valid")
	}
}

func TestRolesNeedVersion2OfTheNodeProtocol(t *testing.T) {
	m := newOldShop(t)
	m.refused(errs.Unimplemented, m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: "t", Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_VIEWER}}))
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: "t", Kind: authpb.TokenKind_TOKEN_KIND_USER}}))
}
