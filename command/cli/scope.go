package cli

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/projectpb"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/runner/projectfile"
)

// Scope holds the flags that select a project, an app and a workspace.
type Scope struct {
	Project        string
	App            string
	Workspace      string
	Vars           []string
	VarFiles       []string
	AllowDatabases bool       // app may name a database, also a restored one that is not in the file
	orphan         *Selection // set by target if the project file lacks the app: the connection then asks the cluster for it
}

// Selection is the result of resolving a scope.
type Selection struct {
	Project          string
	App              string
	Workspace        string
	File             *projectfile.Outline // nil if the project was given by name and its file was not found
	MissingVariables []string             // variables that only the cluster may have a value for
}

// ScopeFlags adds -project, -app and -workspace, the last two with these help texts.
func ScopeFlags(f *Flags, appUsage, workspaceUsage string) *Scope {
	s := &Scope{}
	f.scope = s
	projectFlag(f, &s.Project)
	f.String(&s.App, "app", "", CompleteApps(f), appUsage)
	f.String(&s.Workspace, "workspace", "", f.FromCluster(WorkspaceNames), workspaceUsage)
	f.Alias("w", "workspace")
	return s
}

// ProjectScopeFlags is flags.scope without the flag for an app.
func ProjectScopeFlags(f *Flags) *Scope {
	where := &Scope{}
	f.scope = where
	projectFlag(f, &where.Project)
	f.String(&where.Workspace, "workspace", "", f.FromCluster(WorkspaceNames), "the `workspace`; default: \"default\"")
	f.Alias("w", "workspace")
	return where
}

// AppScopeFlags adds -project and -app, for a command about a setting that an app has in all workspaces.
func AppScopeFlags(f *Flags) *Scope {
	s := &Scope{}
	f.scope = s
	projectFlag(f, &s.Project)
	f.String(&s.App, "app", "", CompleteApps(f), "the `app`; default: the project's only app")
	return s
}

func projectFlag(f *Flags, p *string) {
	f.String(p, "project", "", namesOrDirs{CompleteProjects(f)}, "the `project`: a name, or a path (with a slash) to its directory or file; default: the nearest waypoint.hcl in this directory or its parents, or else Compose file")
	f.Alias("p", "project")
}

// Select resolves the scope for a command that needs a project. The workspace is
// "default" unless given.
func (s *Scope) Select(env *Env) (*Selection, error) {
	sel, err := s.Find(env)
	if err != nil {
		return nil, err
	}
	if sel.Workspace == "" {
		sel.Workspace = projectfile.DefaultWorkspace
	}
	if sel.CheckAppInFile() != nil && !(s.AllowDatabases && len(sel.File.Databases) > 0) {
		s.orphan = sel
	}
	return sel, nil
}

// Filter resolves the scope for a list: outside a project's directory it matches
// all projects.
func (s *Scope) Filter(env *Env) (*apppb.Ref, error) {
	sel, err := s.Find(env)
	switch {
	case err == nil:
		return sel.Ref(), nil
	case s.Project != "" || s.App != "":
		return nil, err
	case !errs.Is(err, errs.NotFound):
		if _, other := projectfile.FindProject(env.Dir); !errs.Is(other, errs.NotFound) {
			return nil, err
		}
		// Compose files are in many directories that have nothing to do with a cluster.
		fmt.Fprintf(output.Escaping(env.Stderr), "Warning: listing all projects, because the Compose files cannot be read: %v\n", err)
	}
	return &apppb.Ref{Workspace: s.Workspace}, nil
}

// Find resolves the scope, reading the project file if the project is not given by
// name. It does not evaluate the file: only operations need the values of its
// variables.
func (s *Scope) Find(env *Env) (*Selection, error) {
	from, named := env.Dir, false
	switch {
	case isPath(s.Project):
		from = env.Path(s.Project)
	case s.Project != "":
		named = true
	}
	file, err := s.outline(env, from)
	app := projectfile.CanonicalName(s.App)
	if named {
		// Compose files may only share the name of their directory with the project.
		if err != nil || file.Name != s.Project || file.Shell != nil && app != "" && !file.Has(app) {
			file = nil
		}
		return &Selection{Project: s.Project, App: app, Workspace: s.Workspace, File: file}, nil
	}
	if errs.Is(err, errs.NotFound) && s.Project == "" {
		return nil, errs.New(errs.NotFound, "%w, or select a project with -p", err)
	}
	if err != nil {
		return nil, err
	}
	return &Selection{Project: file.Name, App: app, Workspace: s.Workspace, File: file}, nil
}

// outline reads the project file at a path; for a directory, the nearest one in it
// or its parents. The name of the project may depend on the workspace.
func (s *Scope) outline(env *Env, from string) (*projectfile.Outline, error) {
	info, err := os.Stat(from)
	if err != nil {
		return nil, errs.New(errs.NotFound, "find the project: %w", err)
	}
	if !info.IsDir() {
		if ext := filepath.Ext(from); ext == ".yml" || ext == ".yaml" {
			return nil, Usagef("%s is no project file: pass its directory, and select Compose files with COMPOSE_FILE", from)
		}
		return projectfile.LoadOutline(from, s.Workspace)
	}
	path, err := projectfile.FindProject(from)
	if errs.Is(err, errs.NotFound) {
		return s.composeOutline(env, from)
	}
	if err != nil {
		return nil, err
	}
	return projectfile.LoadOutline(path, s.Workspace)
}

// Variables returns the values of the project file's variables. Without a path, the file is elsewhere.
func (s *Scope) Variables(env *Env, path string) (map[string]string, error) {
	files := make([]string, len(s.VarFiles))
	for i, file := range s.VarFiles {
		files[i] = env.Path(file)
	}
	if path != "" {
		return projectfile.Variables(path, s.Vars, files, env.Environ)
	}
	values := map[string]string{}
	for _, file := range files {
		more, err := projectfile.ReadVarFile(file)
		if err != nil {
			return nil, err
		}
		maps.Copy(values, more)
	}
	given, err := projectfile.ParseVariables(s.Vars)
	maps.Copy(values, given)
	return values, err
}

// ByName reports whether the project was selected by its name.
func (s *Scope) ByName() bool { return s.Project != "" && !isPath(s.Project) }

func isPath(project string) bool {
	return strings.ContainsRune(project, filepath.Separator) || project == "." || project == ".."
}

// Ref returns the selected project, app and workspace as a message of the API.
func (s *Selection) Ref() *apppb.Ref {
	return &apppb.Ref{Project: s.Project, App: s.App, Workspace: s.Workspace}
}

// OneApp returns the app for a command that works on a single one: the one given,
// or the project's only app.
func (s *Selection) OneApp() (*apppb.Ref, error) {
	ref := s.Ref()
	if ref.App != "" {
		return ref, nil
	}
	if s.File == nil {
		return nil, Usagef("select an app with -app")
	}
	if len(s.File.Apps) != 1 {
		return nil, Usagef("project %s has several apps: select one with -app (%s)", s.Project, strings.Join(s.File.Apps, ", "))
	}
	ref.App = s.File.Apps[0]
	return ref, nil
}

// CheckAppInFile returns the error for a selected app that the project file does not have, or nil.
func (s *Selection) CheckAppInFile() error {
	if s.App == "" || s.File == nil || s.File.Has(s.App) {
		return nil
	}
	return Usagef("project %s has no app %q; its apps: %s", s.Project, s.App, strings.Join(s.File.Apps, ", "))
}

// checkOrphan refuses a selected app that neither the project file nor the cluster has. The scope may be nil.
func (s *Scope) checkOrphan(ctx context.Context, cc Conn) error {
	if s == nil || s.orphan == nil {
		return nil
	}
	sel := s.orphan
	reply, err := projectpb.NewProjectServiceClient(cc).GetProject(ctx, &projectpb.GetProjectRequest{Name: sel.Project})
	if err != nil && !errs.Is(err, errs.NotFound) && !errs.Is(err, errs.Unimplemented) {
		return fmt.Errorf("look up app %s: %w", sel.App, err)
	}
	if slices.Contains(AppNames(reply.GetProject()), sel.App) {
		return nil
	}
	if s.AllowDatabases {
		request := &databasepb.ListDatabasesRequest{App: sel.Ref()}
		reply, err := databasepb.NewDatabaseServiceClient(cc).ListDatabases(ctx, request)
		if err == nil && len(reply.GetDatabases()) > 0 {
			return nil
		}
	}
	return sel.CheckAppInFile()
}

// AppNames returns the names of a project's registered apps.
func AppNames(p *projectpb.Project) []string {
	names := make([]string, 0, len(p.GetApps()))
	for _, app := range p.GetApps() {
		names = append(names, app.GetName())
	}
	return names
}
