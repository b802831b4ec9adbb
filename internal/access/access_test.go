package access_test

import (
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/internal/access"
)

func user(role authpb.Role, projects ...string) access.Scope {
	return access.OfToken(&authpb.Token{Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: role, Projects: projects})
}

// May lists what a scope allows for an object, in one letter each: read, Secrets, exec,
// change, administer, run, attach.
func may(s access.Scope, o access.Object) string {
	var may strings.Builder
	for n, letter := range "rsecaut" {
		if s.Check(policypb.Right(n+1), o) == nil {
			may.WriteRune(letter)
		}
	}
	return may.String()
}

func TestRightsOfEachCaller(t *testing.T) {
	var (
		cluster = access.Object{}
		shop    = access.Object{Project: "shop"}
		web     = access.Object{Project: "shop", App: "web", Workspace: "default"}
		v1      = access.Object{Project: "shop", App: "web", Workspace: "default", Deployment: "v1"}
		v2      = access.Object{Project: "shop", App: "web", Workspace: "default", Deployment: "v2"}
		blog    = access.Object{Project: "blog", App: "web", Workspace: "default"}
	)
	token := func(kind authpb.TokenKind) access.Scope {
		return access.OfToken(&authpb.Token{Kind: kind, Subject: "v1"})
	}
	for _, c := range []struct {
		name                             string
		scope                            access.Scope
		cluster, shop, web, v1, v2, blog string
	}{
		{"a token from before there were roles", user(authpb.Role_ROLE_UNSPECIFIED), "rsecau", "rsecau", "rsecau", "rsecau", "rsecau", "rsecau"},
		{"admin", user(authpb.Role_ROLE_ADMIN), "rsecau", "rsecau", "rsecau", "rsecau", "rsecau", "rsecau"},
		{"developer", user(authpb.Role_ROLE_DEVELOPER), "rs", "rsec", "rsec", "rsec", "rsec", "rsec"},
		{"developer of shop", user(authpb.Role_ROLE_DEVELOPER, "shop"), "rs", "rsec", "rsec", "rsec", "rsec", ""},
		{"viewer", user(authpb.Role_ROLE_VIEWER), "r", "r", "r", "r", "r", "r"},
		{"viewer of two projects", user(authpb.Role_ROLE_VIEWER, "blog", "shop"), "r", "r", "r", "r", "r", "r"},
		{"a role of a newer release", user(99), "", "", "", "", "", ""},
		{"runner", token(authpb.TokenKind_TOKEN_KIND_RUNNER), "ru", "rcu", "rcu", "rcu", "rcu", "rcu"},
		{"job for an app", access.OfJob(&jobpb.Spec{Project: "shop", App: "web", Workspace: "default"}), "r", "r", "rec", "rec", "rec", ""},
		{"job for a project", access.OfJob(&jobpb.Spec{Project: "shop", Workspace: "default"}), "r", "r", "rec", "rec", "rec", ""},
		{"job about the swarm", access.OfJob(&jobpb.Spec{}), "ru", "ru", "ru", "ru", "ru", "ru"},
		{"entrypoint", token(authpb.TokenKind_TOKEN_KIND_ENTRYPOINT), "", "", "", "t", "", ""},
		{"machine service", token(authpb.TokenKind_TOKEN_KIND_MACHINE), "", "", "", "", "", ""},
		{"join token", token(authpb.TokenKind_TOKEN_KIND_JOIN), "", "", "", "", "", ""},
		{"no token", access.OfToken(nil), "", "", "", "", "", ""},
		{"nobody", access.Scope{}, "", "", "", "", "", ""},
		{"server", access.Everything(), "rsecaut", "rsecaut", "rsecaut", "rsecaut", "rsecaut", "rsecaut"},
	} {
		for _, part := range []struct {
			object access.Object
			want   string
		}{{cluster, c.cluster}, {shop, c.shop}, {web, c.web}, {v1, c.v1}, {v2, c.v2}, {blog, c.blog}} {
			if got := may(c.scope, part.object); got != part.want {
				t.Errorf("%s may do %q with %s, want %q", c.name, got, part.object, part.want)
			}
			if got, want := c.scope.Sees(part.object), strings.Contains(part.want, "r"); got != want {
				t.Errorf("%s sees %s: %v", c.name, part.object, got)
			}
		}
	}
}

func TestARefusalSaysWhatIsMissing(t *testing.T) {
	for _, c := range []struct {
		scope access.Scope
		right policypb.Right
		o     access.Object
		want  string
	}{
		{user(authpb.Role_ROLE_VIEWER), policypb.Right_RIGHT_CHANGE, access.Object{Project: "shop"},
			"the role viewer does not allow this: it needs the role developer, for changes"},
		{user(authpb.Role_ROLE_DEVELOPER, "shop"), policypb.Right_RIGHT_CHANGE, access.Object{},
			"the role developer does not allow this: it needs the role admin, for what concerns the whole cluster"},
		{user(authpb.Role_ROLE_DEVELOPER, "shop", "blog"), policypb.Right_RIGHT_EXEC, access.Object{Project: "bank", App: "web"},
			`this is about app "web" of project "bank", and the token is for project "shop", project "blog" only`},
		{user(authpb.Role_ROLE_ADMIN), policypb.Right_RIGHT_ATTACH, access.Object{Deployment: "v1"},
			"the role admin may not do this: it is for entrypoints"},
	} {
		if err := c.scope.Check(c.right, c.o); !errs.Is(err, errs.PermissionDenied) || err.Error() != c.want {
			t.Errorf("refusal %v, want %q", err, c.want)
		}
	}
}

func TestATokenCoversItsOwnRightsAndLess(t *testing.T) {
	scopes := []access.Scope{ // from all to least
		user(authpb.Role_ROLE_ADMIN),
		user(authpb.Role_ROLE_DEVELOPER),
		user(authpb.Role_ROLE_DEVELOPER, "blog", "shop"),
		user(authpb.Role_ROLE_DEVELOPER, "shop"),
		user(authpb.Role_ROLE_VIEWER, "shop"),
	}
	for i, a := range scopes {
		for j, b := range scopes {
			if got := a.Covers(b); got != (i <= j) {
				t.Errorf("scope %d covers %d: %v", i, j, got)
			}
		}
	}
	runner := access.OfToken(&authpb.Token{Kind: authpb.TokenKind_TOKEN_KIND_RUNNER})
	if !scopes[0].Covers(runner) || scopes[1].Covers(runner) || scopes[4].Covers(scopes[3]) {
		t.Error("a developer covers a runner, or an administrator does not")
	}
	if user(authpb.Role_ROLE_VIEWER).Covers(scopes[3]) || scopes[3].Covers(user(authpb.Role_ROLE_VIEWER)) {
		t.Error("a viewer of everything and a developer of one project cover each other")
	}
}

func TestRolesHaveNames(t *testing.T) {
	for _, role := range access.Roles() {
		if name := access.RoleName(role); name == "" || access.RoleNamed(name) != role {
			t.Errorf("role %v has the name %q", role, name)
		}
	}
	if access.RoleNamed("root") != authpb.Role_ROLE_UNSPECIFIED || access.RoleNamed("unspecified") != authpb.Role_ROLE_UNSPECIFIED {
		t.Error("unknown names are roles")
	}
}
