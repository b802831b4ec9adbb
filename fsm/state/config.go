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
	return []byte(strings.Join([]string{"config", scope.GetProject(), scope.GetApp(), scope.GetWorkspace(), scope.GetDeployment(), name}, "/"))
}

// scope begins with the project, so that all of a project share a prefix.
func (k key) scope(s *configpb.Scope) key {
	return k.str(s.GetProject()).str(s.GetApp()).str(s.GetWorkspace()).str(s.GetDeployment())
}

// scopePrefix is the key of the project, or of everything without one.
func scopePrefix(s *configpb.Scope) key {
	if s.GetProject() == "" {
		return nil
	}
	return key{}.str(s.GetProject())
}

type configQueries struct{ *reader }

// Variable returns one variable of exactly the scope.
func (q configQueries) Variable(scope *configpb.Scope, name string) *configpb.Variable {
	return q.tables.config.get(q.reader, key{}.scope(scope).str(name))
}

// ConfigVariables lists the variables of the scope and, unless exact is set,
// the wider ones that apply to it. They are sorted by name and then from the
// widest to the narrowest: of two of a name the later one wins.
func (q configQueries) ConfigVariables(scope *configpb.Scope, exact bool) []*configpb.Variable {
	return q.variables(scope, exact, func(s *configpb.Scope) key { return key{}.scope(s) })
}

// ConfigVariablesNamed lists those of ConfigVariables that have the name.
func (q configQueries) ConfigVariablesNamed(scope *configpb.Scope, exact bool, name string) []*configpb.Variable {
	return q.variables(scope, exact, func(s *configpb.Scope) key { return key{}.scope(s).str(name) })
}

func (q configQueries) variables(scope *configpb.Scope, exact bool, prefix func(*configpb.Scope) key) []*configpb.Variable {
	scopes := []*configpb.Scope{scope}
	if !exact {
		scopes = widening(scope)
	}
	var list []*configpb.Variable
	for _, s := range scopes {
		list = append(list, slices.Collect(q.tables.config.ascend(q.reader, primary, prefix(s)))...)
	}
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
// Of variables whose files collide it is the narrowest, so that all files can be
// written.
func (q configQueries) EffectiveConfig(ref *apppb.Ref, deployment string) (vars []*configpb.Variable, index uint64) {
	list := q.ConfigVariables(DeploymentScope(ref, deployment), false)
	for _, v := range list {
		if n := len(vars); n > 0 && vars[n-1].GetName() == v.GetName() {
			vars[n-1] = v
			continue
		}
		vars = append(vars, v)
	}
	return withoutCovered(vars), metaQueries(q).Meta().Index
}

// DeploymentScope returns the scope of what a deployment's project file sets.
func DeploymentScope(ref *apppb.Ref, deployment string) *configpb.Scope {
	return &configpb.Scope{Project: ref.GetProject(), App: ref.GetApp(), Workspace: ref.GetWorkspace(), Deployment: deployment}
}

// ConfigPolicy returns the app's policy as it was set; nil means the default.
func (q configQueries) ConfigPolicy(project, app string) *configpb.Policy {
	for _, a := range projectQueries(q).Project(project).GetApps() {
		if a.GetName() == app {
			return a.GetConfigPolicy()
		}
	}
	return nil
}

// ProjectVariables lists all variables of a project and of its apps.
func (q configQueries) ProjectVariables(project string) []*configpb.Variable {
	return slices.Collect(q.tables.config.ascend(q.reader, primary, key{}.str(project)))
}

// ConfigVariablesWithin lists the variables that apply to any of the apps and
// workspaces in the scope, in the order of ConfigVariables.
func (q configQueries) ConfigVariablesWithin(scope *configpb.Scope) []*configpb.Variable {
	list := q.ProjectVariables("")
	if scope.GetProject() != "" {
		list = append(list, q.ProjectVariables(scope.GetProject())...)
	}
	excludes := func(wanted, name string) bool { return wanted != "" && name != "" && name != wanted }
	list = slices.DeleteFunc(list, func(v *configpb.Variable) bool {
		return excludes(scope.GetApp(), v.GetScope().GetApp()) || excludes(scope.GetWorkspace(), v.GetScope().GetWorkspace())
	})
	sortVariables(list)
	return list
}

// widening lists the scopes whose variables apply to s: the same or wider in
// each field. An app without a project is no scope.
func widening(s *configpb.Scope) []*configpb.Scope {
	levels := []*configpb.Scope{{}}
	if s.GetProject() != "" {
		levels = append(levels, &configpb.Scope{Project: s.GetProject()})
	}
	if s.GetProject() != "" && s.GetApp() != "" {
		levels = append(levels, &configpb.Scope{Project: s.GetProject(), App: s.GetApp()})
	}
	var list []*configpb.Scope
	for _, level := range levels {
		list = append(list, level)
		if s.GetWorkspace() != "" {
			list = append(list, &configpb.Scope{
				Project: level.GetProject(), App: level.GetApp(), Workspace: s.GetWorkspace(),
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
// within each, a variable for the workspace is narrower.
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
	if s.GetWorkspace() != "" {
		return 2*level + 1
	}
	return 2 * level
}
