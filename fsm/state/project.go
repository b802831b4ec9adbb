package state

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/projectpb"
)

// projectTables are those about projects themselves.
type projectTables struct {
	projects     *table[*projectpb.Project]
	predecessors *table[*projectpb.Predecessor]
	counters     *table[*commandpb.Counters]
}

func newProjectTables() projectTables {
	return projectTables{projects: projectTable(), predecessors: predecessorTable(), counters: countersTable()}
}

func projectTable() *table[*projectpb.Project] {
	return &table[*projectpb.Project]{
		name: "projects",
		id:   func(k key, p *projectpb.Project) key { return k.str(p.GetName()) },
	}
}

func predecessorTable() *table[*projectpb.Predecessor] {
	return &table[*projectpb.Predecessor]{
		name: "predecessors",
		id:   func(k key, p *projectpb.Predecessor) key { return k.str(p.GetName()) },
	}
}

// countersTable numbers the operations of each app in each workspace. Which
// workspaces there are follows from it.
func countersTable() *table[*commandpb.Counters] {
	return &table[*commandpb.Counters]{
		name: "counters",
		id:   func(k key, c *commandpb.Counters) key { return k.ref(c.GetApp()) },
	}
}

// ProjectVariableAAD returns the associated data that a project's value for a variable of its
// file is sealed with.
func ProjectVariableAAD(project, name string) []byte {
	return []byte("project-variable/" + project + "/" + name)
}

// SourceAAD returns the associated data that the credentials of a project's repository are sealed
// with.
func SourceAAD(project string) []byte { return []byte("git-credentials/" + project) }

// WebhookAAD is SourceAAD for the secret of webhooks.
func WebhookAAD(project string) []byte { return []byte("git-webhook/" + project) }

type projectQueries struct{ *reader }

// Project returns the project of that name.
func (q projectQueries) Project(name string) *projectpb.Project {
	return q.tables.projects.get(q.reader, key{}.str(name))
}

// Projects lists all projects, sorted by name.
func (q projectQueries) Projects() []*projectpb.Project {
	return slices.Collect(q.tables.projects.ascend(q.reader, primary, nil))
}

// Predecessor returns what is remembered of the destroyed projects of that name, or nil if there were none.
func (q projectQueries) Predecessor(name string) *projectpb.Predecessor {
	return q.tables.predecessors.get(q.reader, key{}.str(name))
}

// Counters returns the counters of the app in the workspace.
func (q projectQueries) Counters(ref *apppb.Ref) *commandpb.Counters {
	return q.tables.counters.get(q.reader, key{}.ref(ref))
}

// ProjectCounters lists the counters of a project's apps in all workspaces.
func (q projectQueries) ProjectCounters(project string) []*commandpb.Counters {
	return slices.Collect(q.tables.counters.ascend(q.reader, primary, refPrefix(&apppb.Ref{Project: project})))
}

// Workspaces lists the workspaces in which something was done to a project, or
// to any if project is empty, sorted by name. A workspace exists by being
// used: by an operation or by a variable that is narrowed to it.
func (q projectQueries) Workspaces(project string) []*projectpb.Workspace {
	found := workspaceSet{}
	for c := range q.tables.counters.ascend(q.reader, primary, refPrefix(&apppb.Ref{Project: project})) {
		found.add(c.GetApp().GetWorkspace(), c.GetApp().GetProject(), c.GetActiveAt())
	}
	for v := range q.tables.config.ascend(q.reader, primary, scopePrefix(&configpb.Scope{Project: project})) {
		if v.GetScope().GetWorkspace() != "" {
			found.add(v.GetScope().GetWorkspace(), v.GetScope().GetProject(), v.GetUpdatedAt())
		}
	}
	return found.sorted()
}

type workspaceSet map[string]*projectpb.Workspace

func (s workspaceSet) add(name, project string, at *timestamppb.Timestamp) {
	w := s[name]
	if w == nil {
		w = &projectpb.Workspace{Name: name}
		s[name] = w
	}
	if project != "" && !slices.Contains(w.Projects, project) {
		w.Projects = append(w.Projects, project)
	}
	if w.ActiveAt == nil || at.AsTime().After(w.ActiveAt.AsTime()) {
		w.ActiveAt = at
	}
}

func (s workspaceSet) sorted() []*projectpb.Workspace {
	list := make([]*projectpb.Workspace, 0, len(s))
	for _, w := range s {
		slices.Sort(w.Projects)
		list = append(list, w)
	}
	slices.SortFunc(list, func(a, b *projectpb.Workspace) int { return strings.Compare(a.Name, b.Name) })
	return list
}
