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

// countersTable numbers the operations of each app in each workspace. Its rows also
// show which workspaces exist.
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

// PreviewVariableAAD is ProjectVariableAAD for a value that only previews get.
func PreviewVariableAAD(project, name string) []byte {
	return []byte("preview-variable/" + project + "/" + name)
}

// SourceAAD returns the associated data that the credentials of a project's repository are sealed
// with.
func SourceAAD(project string) []byte { return []byte("git-credentials/" + project) }

// FilesAAD returns the associated data that the stored files of a project are sealed with.
func FilesAAD(project string) []byte { return []byte("project-files/" + project) }

// HostTokenAAD returns the associated data that the token for the API of a project's Git host is sealed with.
func HostTokenAAD(project string) []byte { return []byte("git-api-token/" + project) }

// WebhookAAD returns the associated data that the secret of a project's webhook is sealed with.
func WebhookAAD(project string) []byte { return []byte("git-webhook/" + project) }

// Project returns the project of that name.
func (tx *Tx) Project(name string) *projectpb.Project {
	return tx.VisibleProject(tx.tables.projects.get(tx, key{}.str(name)))
}

// Projects lists all projects, sorted by name.
func (tx *Tx) Projects() []*projectpb.Project {
	var list []*projectpb.Project
	for p := range tx.tables.projects.ascend(tx, primary, nil) {
		list = append(list, tx.VisibleProject(p))
	}
	return list
}

// Predecessor returns what is remembered of the destroyed projects of that name, or nil if there were none.
func (tx *Tx) Predecessor(name string) *projectpb.Predecessor {
	return tx.VisiblePredecessor(tx.tables.predecessors.get(tx, key{}.str(name)))
}

// Counters returns the counters of the app in the workspace.
func (tx *Tx) Counters(ref *apppb.Ref) *commandpb.Counters {
	return tx.tables.counters.get(tx, key{}.ref(ref))
}

// ProjectCounters lists the counters of a project's apps in all workspaces.
func (tx *Tx) ProjectCounters(project string) []*commandpb.Counters {
	return slices.Collect(tx.tables.counters.ascend(tx, primary, refPrefix(&apppb.Ref{Project: project})))
}

// Workspaces lists the workspaces in which something was done to a project, or
// to any if project is empty, sorted by name. A workspace exists by being
// used: by an operation or by a variable that is narrowed to it.
func (tx *Tx) Workspaces(project string) []*projectpb.Workspace {
	found := workspaceSet{}
	for c := range tx.tables.counters.ascend(tx, primary, refPrefix(&apppb.Ref{Project: project})) {
		found.add(c.GetApp().GetWorkspace(), c.GetApp().GetProject(), c.GetActiveAt())
	}
	for v := range tx.tables.config.ascend(tx, primary, scopePrefix(&configpb.Scope{Project: project})) {
		if name := v.GetScope().GetWorkspace(); name != "" && name != configpb.AllPreviews {
			found.add(v.GetScope().GetWorkspace(), v.GetScope().GetProject(), v.GetUpdatedAt())
		}
	}
	for _, fork := range tx.Forks(project) {
		found.add(fork.GetWorkspace(), fork.GetProject(), fork.GetCreatedAt())
		w := found[fork.GetWorkspace()]
		w.Forks = append(w.Forks, fork)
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
