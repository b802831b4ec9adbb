package state

import (
	"cmp"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
)

func configTable() *table[*configpb.Variable] {
	return &table[*configpb.Variable]{
		name: "config",
		id:   func(k key, v *configpb.Variable) key { return k.scope(v.GetScope()).str(v.GetName()) },
	}
}

// ConfigAAD returns the associated data that a variable's value is sealed with, so
// that the envelope of one variable does not open as that of another.
func ConfigAAD(scope *configpb.Scope, name string) []byte {
	parts := []string{"config", scope.GetProject(), scope.GetApp(), scope.GetWorkspace(), scope.GetDeployment(), name}
	return []byte(strings.Join(parts, "/"))
}

// scope appends a scope. The project comes first, so that the variables of a project share a prefix.
func (k key) scope(s *configpb.Scope) key {
	return k.str(s.GetProject()).str(s.GetApp()).str(s.GetWorkspace()).str(s.GetDeployment())
}

// scopePrefix returns the prefix of the keys of the scope's project. Without a project, the prefix matches all keys.
func scopePrefix(s *configpb.Scope) key {
	if s.GetProject() == "" {
		return nil
	}
	return key{}.str(s.GetProject())
}

// Variable returns one variable of exactly the scope.
func (tx *Tx) Variable(scope *configpb.Scope, name string) *configpb.Variable {
	return tx.tables.config.get(tx, key{}.scope(scope).str(name))
}

// ConfigVariables lists the variables of the scope and, unless exact is set,
// the variables of wider scopes that apply to it. They are sorted by name and then from the
// widest scope to the narrowest, so of two variables with the same name the later one wins.
// The wider scopes of a preview count only with the variables that are meant for previews, and so do those of a
// deployment with OnlyMarkedValues.
func (tx *Tx) ConfigVariables(scope *configpb.Scope, exact bool) []*configpb.Variable {
	return tx.variables(scope, exact, func(s *configpb.Scope) key { return key{}.scope(s) })
}

// ConfigVariablesNamed is like ConfigVariables, but lists only variables with the given name.
func (tx *Tx) ConfigVariablesNamed(scope *configpb.Scope, exact bool, name string) []*configpb.Variable {
	return tx.variables(scope, exact, func(s *configpb.Scope) key { return key{}.scope(s).str(name) })
}

func (tx *Tx) variables(scope *configpb.Scope, exact bool, prefix func(*configpb.Scope) key) []*configpb.Variable {
	scopes := []*configpb.Scope{scope}
	isPreview := !exact && tx.isOfPreview(scope)
	if !exact {
		scopes = widening(scope, isPreview)
	}
	var list []*configpb.Variable
	for _, s := range scopes {
		list = append(list, slices.Collect(tx.tables.config.ascend(tx, primary, prefix(s)))...)
	}
	onlyMarked := !exact && scope.GetDeployment() != "" && tx.Deployment(scope.GetDeployment()).GetOnlyMarkedValues()
	if isPreview || onlyMarked {
		list = ForPreview(list, scope.GetWorkspace())
	}
	list = tx.withoutWithheld(list, scope)
	sortVariables(list)
	return list
}

func sortVariables(list []*configpb.Variable) {
	slices.SortStableFunc(list, func(a, b *configpb.Variable) int {
		return cmp.Or(strings.Compare(a.GetName(), b.GetName()), cmp.Compare(breadth(a), breadth(b)))
	})
}

// EffectiveConfig returns the variables that an instance of an app's deployment
// gets, one of each name, sorted by name, and the index at which they were read.
// If the files of two variables collide, only the variable with the narrower scope is
// returned, so that all files can be written.
func (tx *Tx) EffectiveConfig(ref *apppb.Ref, deployment string) (vars []*configpb.Variable, index uint64) {
	list := tx.ConfigVariables(DeploymentScope(ref, deployment), false)
	for _, v := range list {
		if n := len(vars); n > 0 && vars[n-1].GetName() == v.GetName() {
			vars[n-1] = v
			continue
		}
		vars = append(vars, v)
	}
	return withoutCovered(vars), tx.Meta().Index
}

// DeploymentScope returns the scope of what a deployment's project file sets.
func DeploymentScope(ref *apppb.Ref, deployment string) *configpb.Scope {
	return &configpb.Scope{
		Project:    ref.GetProject(),
		App:        ref.GetApp(),
		Workspace:  ref.GetWorkspace(),
		Deployment: deployment,
	}
}

// ConfigPolicy returns the app's policy as it was set; nil means the default.
func (tx *Tx) ConfigPolicy(project, app string) *configpb.Policy {
	for _, a := range tx.Project(project).GetApps() {
		if a.GetName() == app {
			return a.GetConfigPolicy()
		}
	}
	return nil
}

// ProjectVariables lists all variables of a project and of its apps.
func (tx *Tx) ProjectVariables(project string) []*configpb.Variable {
	return slices.Collect(tx.tables.config.ascend(tx, primary, key{}.str(project)))
}

// ConfigVariablesWithin lists the variables that apply to any of the apps and
// workspaces in the scope, in the order of ConfigVariables.
func (tx *Tx) ConfigVariablesWithin(scope *configpb.Scope) []*configpb.Variable {
	list := tx.ProjectVariables("")
	if scope.GetProject() != "" {
		list = append(list, tx.ProjectVariables(scope.GetProject())...)
	}
	excludes := func(wanted, name string) bool { return wanted != "" && name != "" && name != wanted }
	workspace := scope.GetWorkspace()
	if tx.isOfPreview(scope) {
		list = ForPreview(list, workspace)
		workspace = ""
	}
	list = slices.DeleteFunc(list, func(v *configpb.Variable) bool {
		s := v.GetScope()
		return excludes(scope.GetApp(), s.GetApp()) || excludes(workspace, s.GetWorkspace())
	})
	list = tx.withoutWithheld(list, scope)
	sortVariables(list)
	return list
}

// widening lists the scopes whose variables apply to s: s itself and all wider scopes.
// An app without a project is not a scope.
func widening(s *configpb.Scope, isPreview bool) []*configpb.Scope {
	levels := []*configpb.Scope{{}}
	if s.GetProject() != "" {
		levels = append(levels, &configpb.Scope{Project: s.GetProject()})
	}
	if s.GetProject() != "" && s.GetApp() != "" {
		levels = append(levels, &configpb.Scope{Project: s.GetProject(), App: s.GetApp()})
	}
	var workspaces []string
	if isPreview && s.GetWorkspace() != configpb.AllPreviews {
		workspaces = append(workspaces, configpb.AllPreviews)
	}
	if s.GetWorkspace() != "" {
		workspaces = append(workspaces, s.GetWorkspace())
	}
	var list []*configpb.Scope
	for _, level := range levels {
		list = append(list, level)
		for _, workspace := range workspaces {
			list = append(list, &configpb.Scope{
				Project:   level.GetProject(),
				App:       level.GetApp(),
				Workspace: workspace,
			})
		}
	}
	if s.GetDeployment() != "" {
		list = append(list, s)
	}
	return list
}

// breadth orders the variables that apply to one deployment from the widest to the
// narrowest: global, project, the deployment's own from its project file, app;
// within each, a variable for all previews is narrower, and one for the workspace is the narrowest.
func breadth(v *configpb.Variable) int {
	s := v.GetScope()
	level := 0
	switch {
	case s.GetDeployment() != "":
		level = 2
	case s.GetApp() != "":
		level = 3
	case s.GetProject() != "":
		level = 1
	}
	switch s.GetWorkspace() {
	case "":
		return 3 * level
	case configpb.AllPreviews:
		return 3*level + 1
	}
	return 3*level + 2
}
