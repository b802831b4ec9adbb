package fsm

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// configSet makes all of its changes or none. The result names the variables
// that changed, and has the version of the last one that was set.
func configSet(o *op, c *commandpb.ConfigSet) (*commandpb.Result, error) {
	result := unchanged()
	var grown []*configpb.Scope // the scopes of variables that become larger
	named := make(map[variableID]bool, len(c.GetChanges()))
	for _, change := range c.GetChanges() {
		v := variableOf(change)
		v.Previews = change.GetPreviews() && o.active(nodeVersion5)
		if err := checkVariable(o, v, change); err != nil {
			return nil, err
		}
		if named[idOfVariable(v)] {
			return nil, errs.New(errs.Invalid, "variable %q is changed twice in one request", v.GetName())
		}
		named[idOfVariable(v)] = true
		old := o.Variable(v.GetScope(), v.GetName())
		if !change.GetDelete() && state.ConfigSize(v) > state.ConfigSize(old) {
			grown = append(grown, v.GetScope())
		}
		if err := changeVariable(o, v, change, result); err != nil {
			return nil, err
		}
	}
	if err := checkFiles(o, c.GetChanges(), named); err != nil {
		return nil, err
	}
	return result, checkSizes(o, grown)
}

// checkSizes refuses a configuration that is too large for the instances of some app, because they would
// then get no configuration at all. It checks the projects of the given scopes, which have grown.
func checkSizes(o *op, scopes []*configpb.Scope) error {
	var projects []string
	for _, scope := range scopes {
		projects = append(projects, scope.GetProject())
	}
	if slices.Contains(projects, "") {
		for _, p := range o.Projects() {
			projects = append(projects, p.GetName())
		}
	}
	slices.Sort(projects)
	for _, project := range slices.Compact(projects) {
		if scope, size := o.TooLargeConfig(project); scope != nil && o.active(nodeVersion2) {
			return errs.New(errs.Exhausted, "instances%s would get %d bytes of configuration and can get at most %d: "+
				"make values smaller, or delete variables", scopeText(scope), size, state.MaxConfig)
		}
	}
	return nil
}

// scopeText describes the apps in a scope, for a message. Unless it is empty, the text begins with a space.
func scopeText(s *configpb.Scope) string {
	text := ""
	if s.GetApp() != "" {
		text = " of app " + s.GetApp()
	}
	if s.GetProject() != "" {
		text += " of project " + s.GetProject()
	}
	if s.GetWorkspace() != "" {
		text += " in workspace " + s.GetWorkspace()
	}
	return text
}

// checkFiles refuses a variable whose file collides with the file of another variable in the same
// scope, because neither would take precedence. It checks each scope once, after all
// changes of the request have been made.
func checkFiles(o *op, changes []*configpb.Change, named map[variableID]bool) error {
	seen := map[scope]bool{}
	for _, change := range changes {
		if change.GetFile() == nil || change.GetDelete() {
			continue
		}
		v := variableOf(change)
		if seen[scopeOf(v)] {
			continue
		}
		seen[scopeOf(v)] = true
		here, other := state.Collision(o.ConfigVariables(v.GetScope(), true))
		if here == nil {
			continue
		}
		if !named[idOfVariable(here)] {
			here, other = other, here
		}
		return errs.New(errs.Conflict, "variable %q cannot go to the file %s, "+
			"because variable %q of the same scope goes to %s: choose another path, or delete the other variable",
			here.GetName(), here.GetFile().GetPath(), other.GetName(), other.GetFile().GetPath())
	}
	return nil
}

// variableOf returns the variable that a change asks for, without version and time.
func variableOf(change *configpb.Change) *configpb.Variable {
	v := &configpb.Variable{
		Scope:  change.GetScope(),
		Name:   change.GetName(),
		Sealed: change.GetSealed(),
		File:   change.GetFile(),
	}
	if v.Scope == nil {
		v.Scope = &configpb.Scope{}
	}
	return v
}

// variableID identifies a variable within one request.
type variableID struct {
	scope
	name string
}

func idOfVariable(v *configpb.Variable) variableID { return variableID{scopeOf(v), v.GetName()} }

type scope struct{ project, app, workspace, deployment string }

func scopeOf(v *configpb.Variable) scope {
	s := v.GetScope()
	return scope{s.GetProject(), s.GetApp(), s.GetWorkspace(), s.GetDeployment()}
}

func checkVariable(o *op, v *configpb.Variable, change *configpb.Change) error {
	switch {
	case v.GetName() == "":
		return errs.New(errs.Invalid, "a variable needs a name")
	case change.GetValue() != "":
		return errs.New(errs.Invalid, "the value of %q is not sealed", v.GetName())
	case !change.GetDelete() && len(change.GetSealed()) == 0:
		return errs.New(errs.Invalid, "variable %q has no value", v.GetName())
	}
	return checkScope(o, v.GetScope())
}

func checkScope(o *op, s *configpb.Scope) error {
	switch {
	case s.GetProject() == "" && s.GetApp() != "":
		return errs.New(errs.Invalid, "a scope with app %q needs a project", s.GetApp())
	case s.GetDeployment() != "":
		return checkDeploymentScope(o, s)
	case s.GetProject() == "":
		return nil
	}
	return o.checkApp(s.GetProject(), s.GetApp())
}

// checkDeploymentScope refuses variables for a deployment that is no longer being created:
// it keeps the configuration from its project file for good.
func checkDeploymentScope(o *op, s *configpb.Scope) error {
	deployment := o.Deployment(s.GetDeployment())
	switch {
	case deployment == nil:
		return errs.New(errs.NotFound, "there is no deployment %s", s.GetDeployment())
	case !proto.Equal(state.DeploymentScope(deployment.GetApp(), deployment.GetId()), s):
		return errs.New(errs.Invalid, "deployment %s is of another app or workspace", s.GetDeployment())
	case deployment.GetStatus() != deploymentpb.Status_STATUS_RUNNING:
		return errs.New(errs.Conflict, "the configuration of v%d cannot change: set the variable for its app instead",
			deployment.GetSequence())
	}
	return nil
}

func changeVariable(o *op, v *configpb.Variable, change *configpb.Change, result *commandpb.Result) error {
	old := o.Variable(v.GetScope(), v.GetName())
	if change.IfVersion != nil && old.GetVersion() != change.GetIfVersion() {
		return errs.New(errs.Conflict, "variable %q is %s, not %s: read it again",
			v.GetName(), versionText(old.GetVersion()), versionText(change.GetIfVersion()))
	}
	switch {
	case change.GetDelete() && old == nil:
		return nil
	case change.GetDelete():
		deleteVariables(o, old)
	case old != nil && isSameSetting(old, v):
		result.Version = old.GetVersion()
		return nil
	default:
		v.Version = nextVersion(o, old)
		v.UpdatedAt = o.now
		v.Actor = actorOf(o)
		state.Put(o.WriteTx, v)
		result.Version = v.GetVersion()
	}
	result.Unchanged = false
	result.Ids = append(result.Ids, v.GetName())
	return nil
}

// isSameSetting reports whether two variables give the same value to the same instances in the same way.
func isSameSetting(a, b *configpb.Variable) bool {
	sameUse := proto.Equal(a.GetFile(), b.GetFile()) && a.GetPreviews() == b.GetPreviews()
	return sameUse && bytes.Equal(a.GetSealed(), b.GetSealed())
}

// nextVersion returns the version of a variable that is being set. A new variable begins above the
// versions of all deleted variables, because a condition on the version of a deleted variable must not
// hold for a new variable of the same name.
func nextVersion(o *op, old *configpb.Variable) uint64 {
	if old == nil && o.active(nodeVersion2) {
		return o.Meta().DeletedVersion + 1
	}
	return old.GetVersion() + 1
}

// deleteVariables deletes variables and remembers their highest version.
func deleteVariables(o *op, list ...*configpb.Variable) {
	highest := o.Meta().DeletedVersion
	for _, v := range list {
		highest = max(highest, v.GetVersion())
	}
	if highest > o.Meta().DeletedVersion && o.active(nodeVersion2) {
		o.SetDeletedVersion(highest)
	}
	drop(o, list)
}

func versionText(version uint64) string {
	if version == 0 {
		return "not there"
	}
	return fmt.Sprintf("at version %d", version)
}

// configPolicySet replaces an app's policy. The result has the project's
// version.
func configPolicySet(o *op, c *commandpb.ConfigPolicySet) (*commandpb.Result, error) {
	if c.GetApp() == "" {
		return nil, errs.New(errs.Invalid, "a policy is of an app")
	}
	if err := o.checkApp(c.GetProject(), c.GetApp()); err != nil {
		return nil, err
	}
	old := o.Project(c.GetProject())
	policy := c.GetPolicy()
	if proto.Equal(policy, &configpb.Policy{}) {
		policy = nil
	}
	if proto.Equal(o.ConfigPolicy(c.GetProject(), c.GetApp()), policy) {
		result := unchanged(c.GetProject())
		result.Version = old.GetVersion()
		return result, nil
	}
	if o.isConfined() {
		return nil, errs.New(errs.PermissionDenied,
			"the policy of app %s applies to all workspaces, and this job may change only its own", c.GetApp())
	}
	row := proto.CloneOf(old)
	at := slices.IndexFunc(row.GetApps(), func(a *projectpb.App) bool { return a.GetName() == c.GetApp() })
	row.Apps[at].ConfigPolicy = policy
	row.Version++
	row.UpdatedAt = o.now
	state.Put(o.WriteTx, row)
	result := done(c.GetProject())
	result.Version = row.GetVersion()
	return result, nil
}
