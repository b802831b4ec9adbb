// Package access has the rules of who may do what: the rights of each role, and the one function that decides
// whether a caller may do something to an object. It must not know calls, commands or the state: their code finds
// out which object is concerned, and then asks this package.
package access

import (
	"fmt"
	"slices"
	"strings"

	"waypoint/api/authpb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/api/projectpb"
	"waypoint/errs"
)

// Object is what a call or a command concerns. An Object without a project is the whole cluster or all of its
// projects. Any other empty field stands for everything in the project.
type Object struct {
	Project, App, Workspace, Deployment string
	// Tested is set for what outlives the fork of a rehearsal or a test. See Scope.WithTests.
	Tested string
}

// Scope is what a caller may do, and where. The zero Scope allows nothing.
type Scope struct {
	who    string           // for errors: "the role viewer"
	rights []policypb.Right // in any order
	within []Object         // the objects to which the rights are limited; nil if they are not limited
	former []string         // projects that the token was for until they were destroyed

	workspaces Workspaces                             // of a user token; they limit the rights further
	tested     func(project, workspace string) string // see WithTests; may be nil
	rehearses  bool                                   // of a job that may work in the tests of its workspace
}

// Everything returns the scope of the servers themselves.
func Everything() Scope {
	return Scope{who: "a server", rights: append(Rights(authpb.Role_ROLE_ADMIN), policypb.Right_RIGHT_ATTACH)}
}

// OfToken returns the scope of the holder of a token. The scope of a join token, a database token or a nil token
// allows nothing.
func OfToken(token *authpb.Token) Scope {
	switch token.GetKind() {
	case authpb.TokenKind_TOKEN_KIND_USER:
		role := RoleOf(token)
		scope := Scope{who: "the role " + RoleName(role), rights: Rights(role), workspaces: token.GetWorkspaces()}
		if len(token.GetProjects()) > 0 {
			scope.within = []Object{} // not nil: the token stays limited if all of its projects are destroyed
			scope.former = DestroyedProjectsOf(token)
		}
		for _, project := range ProjectsOf(token) {
			scope.within = append(scope.within, Object{Project: project})
		}
		return scope
	case authpb.TokenKind_TOKEN_KIND_RUNNER:
		// Besides these rights, a runner is limited to a few methods and jobs.
		return Scope{
			who: "a runner",
			rights: []policypb.Right{
				policypb.Right_RIGHT_VISIT, // WhoAmI needs it.
				policypb.Right_RIGHT_READ, policypb.Right_RIGHT_CHANGE, policypb.Right_RIGHT_RUN,
			},
		}
	case authpb.TokenKind_TOKEN_KIND_ENTRYPOINT:
		return Scope{
			who:    "an entrypoint",
			rights: []policypb.Right{policypb.Right_RIGHT_ATTACH},
			within: []Object{{Deployment: token.GetSubject()}},
		}
	case authpb.TokenKind_TOKEN_KIND_MACHINE:
		// The state machine limits the right to the token's own machine.
		return Scope{who: "a machine service", rights: []policypb.Right{policypb.Right_RIGHT_MAINTAIN}}
	}
	return Scope{who: "nobody"}
}

// OfJob returns the scope of a running job: its app in its workspace, or all apps of its project. A job that rehearses
// also has the forks that WithTests finds.
func OfJob(spec *jobpb.Spec) Scope {
	scope := Scope{who: "a job", rights: []policypb.Right{policypb.Right_RIGHT_READ}}
	if spec.GetProject() == "" {
		scope.rights = append(scope.rights, policypb.Right_RIGHT_RUN)
		return scope
	}
	scope.rights = append(scope.rights, policypb.Right_RIGHT_EXEC, policypb.Right_RIGHT_CHANGE)
	scope.within = []Object{{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}}
	if spec.Rehearses() {
		scope.rehearses = true
		scope.within[0].App = "" // The fork has all apps.
	}
	return scope
}

// Check returns nil if the caller has the right for the object, and otherwise an error of kind PermissionDenied
// that says what is missing. If the caller may not see the object at all (see Sees), do not show this error: say
// that there is no such object.
func (s Scope) Check(right policypb.Right, o Object) error {
	o = s.inSource(o)
	if o.Project == "" && (right == policypb.Right_RIGHT_CHANGE || right == policypb.Right_RIGHT_EXEC) {
		right = policypb.Right_RIGHT_ADMINISTER
	}
	if err := s.Holds(right); err != nil {
		return err
	}
	if right == policypb.Right_RIGHT_READ && s.Sees(o) {
		return nil
	}
	reads := right == policypb.Right_RIGHT_READ || right == policypb.Right_RIGHT_READ_SECRETS
	if s.contains(o.inside) || reads && s.contains(o.concerns) {
		return s.CheckWorkspace(s.decidingWorkspace(o))
	}
	if slices.Contains(s.former, o.Project) {
		return errs.New(errs.PermissionDenied,
			"the token was for a project %q that has been destroyed: use a new token; to keep this one, %s",
			o.Project, projectpb.InheritRemedy(o.Project, "tokens"))
	}
	return errs.New(errs.PermissionDenied, "this is about %s, and the token is for %s only", o, s.where())
}

// Sees reports whether the caller may know that the object exists.
func (s Scope) Sees(o Object) bool {
	o = s.inSource(o)
	inWorkspaces := o.Workspace == "" || s.workspaces.Has(s.decidingWorkspace(o))
	return slices.Contains(s.rights, policypb.Right_RIGHT_READ) && s.contains(o.concerns) && inWorkspaces
}

func (s Scope) contains(inside func(Object) bool) bool {
	return s.within == nil || slices.ContainsFunc(s.within, inside)
}

// Holds returns nil if the caller has the right for any object. It is for calls whose object is found out later.
func (s Scope) Holds(right policypb.Right) error {
	if slices.Contains(s.rights, right) {
		return nil
	}
	for _, role := range Roles() {
		if slices.Contains(Rights(role), right) {
			return errs.New(errs.PermissionDenied, "%s does not allow this: it needs the role %s, for %s",
				s.who, RoleName(role), describe(right))
		}
	}
	return errs.New(errs.PermissionDenied, "%s may not do this: it is for %s", s.who, describe(right))
}

// Covers reports whether the scope allows all that the other one does.
func (s Scope) Covers(other Scope) bool {
	for _, right := range other.rights {
		if !slices.Contains(s.rights, right) {
			return false
		}
	}
	if !s.coversWorkspaces(other) {
		return false
	}
	if s.within == nil {
		return true
	}
	outside := func(o Object) bool { return !slices.ContainsFunc(s.within, o.inside) }
	return other.within != nil && !slices.ContainsFunc(other.within, outside)
}

// All reports whether the caller sees the objects of all projects in all workspaces.
func (s Scope) All() bool {
	return s.within == nil && !s.LimitedToWorkspaces() && slices.Contains(s.rights, policypb.Right_RIGHT_READ)
}

// inside reports whether the object is the outer one or a part of it.
func (o Object) inside(outer Object) bool {
	return fits(outer.Project, o.Project) && fits(outer.App, o.App) &&
		fits(outer.Workspace, o.Workspace) && fits(outer.Deployment, o.Deployment)
}

// concerns reports whether the object is a part of the other one or applies to it, as the
// variables of a project apply to its apps.
func (o Object) concerns(other Object) bool {
	either := func(a, b string) bool { return fits(a, b) || b == "" }
	return either(other.Project, o.Project) && either(other.App, o.App) &&
		either(other.Workspace, o.Workspace) && either(other.Deployment, o.Deployment)
}

func fits(wanted, name string) bool { return wanted == "" || wanted == name }

// String names the object for errors.
func (o Object) String() string {
	switch {
	case o.Project == "" && o.Deployment != "":
		return "deployment " + o.Deployment
	case o.Project == "":
		return "the whole cluster"
	case o.Workspace != "":
		return fmt.Sprintf("%s in workspace %q", Object{Project: o.Project, App: o.App}, o.Workspace)
	case o.App == "":
		return fmt.Sprintf("project %q", o.Project)
	}
	return fmt.Sprintf("app %q of project %q", o.App, o.Project)
}

// where names what the scope is limited to.
func (s Scope) where() string {
	if len(s.within) == 0 {
		return "destroyed projects"
	}
	list := make([]string, 0, len(s.within))
	for _, o := range s.within {
		list = append(list, o.String())
	}
	return strings.Join(list, ", ")
}
