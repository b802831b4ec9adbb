package command

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"waypoint/api/apppb"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/runner/projectfile"
)

// scope holds the flags that select a project, an app and a workspace.
type scope struct {
	project   string
	app       string
	workspace string
	vars      []string
	varFiles  []string
	databases bool       // app may name a database, also a restored one that is not in the file
	orphan    *selection // set by target if the project file lacks the app: the connection then asks the cluster for it
}

// selection is the result of resolving a scope.
type selection struct {
	project   string
	app       string
	workspace string
	file      *projectfile.Outline // nil if the project was given by name and its file was not found
	missing   []string             // variables that only the cluster may have a value for
}

func (f *flags) scope(appUsage, workspaceUsage string) *scope {
	s := &scope{}
	f.where = s
	f.projectFlag(&s.project)
	f.String(&s.app, "app", "", appsOf(f), appUsage)
	f.String(&s.workspace, "workspace", "", f.known(workspaceNames), workspaceUsage)
	f.Alias("w", "workspace")
	return s
}

// projectScope is flags.scope without the flag for an app.
func projectScope(f *flags) *scope {
	where := &scope{}
	f.where = where
	f.projectFlag(&where.project)
	f.String(&where.workspace, "workspace", "", f.known(workspaceNames), "the `workspace`; default: \"default\"")
	f.Alias("w", "workspace")
	return where
}

// appScopeFlags adds -project and -app, for a command about a setting that an app has in all workspaces.
func appScopeFlags(f *flags) *scope {
	s := &scope{}
	f.where = s
	f.projectFlag(&s.project)
	f.String(&s.app, "app", "", appsOf(f), "the `app`; default: the project's only app")
	return s
}

func (f *flags) projectFlag(p *string) {
	f.String(p, "project", "", namesOrDirs{projectNames(f)}, "the `project`: a name, or a path (with a slash) to its directory or file; default: the nearest waypoint.hcl in this directory or its parents, or else Compose file")
	f.Alias("p", "project")
}

// target resolves the scope for a command that needs a project. The workspace is
// "default" unless given.
func (s *scope) target(env *Env) (*selection, error) {
	sel, err := s.find(env)
	if err != nil {
		return nil, err
	}
	if sel.workspace == "" {
		sel.workspace = projectfile.DefaultWorkspace
	}
	if sel.notInFile() != nil && !(s.databases && len(sel.file.Databases) > 0) {
		s.orphan = sel
	}
	return sel, nil
}

// filter resolves the scope for a list: outside a project's directory it matches
// all projects.
func (s *scope) filter(env *Env) (*apppb.Ref, error) {
	sel, err := s.find(env)
	switch {
	case err == nil:
		return sel.ref(), nil
	case s.project != "" || s.app != "":
		return nil, err
	case !errs.Is(err, errs.NotFound):
		if _, other := projectfile.FindProject(env.Dir); !errs.Is(other, errs.NotFound) {
			return nil, err
		}
		// Compose files are in many directories that have nothing to do with a cluster.
		fmt.Fprintf(output.Escaping(env.Stderr), "Warning: listing all projects, because the Compose files cannot be read: %v\n", err)
	}
	return &apppb.Ref{Workspace: s.workspace}, nil
}

// find resolves the scope, reading the project file if the project is not given by
// name. It does not evaluate the file: only operations need the values of its
// variables.
func (s *scope) find(env *Env) (*selection, error) {
	from, named := env.Dir, false
	switch {
	case isPath(s.project):
		from = env.path(s.project)
	case s.project != "":
		named = true
	}
	file, err := s.outline(env, from)
	app := projectfile.CanonicalName(s.app)
	if named {
		// Compose files may only share the name of their directory with the project.
		if err != nil || file.Name != s.project || file.Shell != nil && app != "" && !file.Has(app) {
			file = nil
		}
		return &selection{project: s.project, app: app, workspace: s.workspace, file: file}, nil
	}
	if errs.Is(err, errs.NotFound) && s.project == "" {
		return nil, errs.New(errs.NotFound, "%w, or select a project with -p", err)
	}
	if err != nil {
		return nil, err
	}
	return &selection{project: file.Name, app: app, workspace: s.workspace, file: file}, nil
}

// outline reads the project file at a path; for a directory, the nearest one in it
// or its parents. The name of the project may depend on the workspace.
func (s *scope) outline(env *Env, from string) (*projectfile.Outline, error) {
	info, err := os.Stat(from)
	if err != nil {
		return nil, errs.New(errs.NotFound, "find the project: %w", err)
	}
	if !info.IsDir() {
		if ext := filepath.Ext(from); ext == ".yml" || ext == ".yaml" {
			return nil, usagef("%s is no project file: pass its directory, and select Compose files with COMPOSE_FILE", from)
		}
		return projectfile.LoadOutline(from, s.workspace)
	}
	path, err := projectfile.FindProject(from)
	if errs.Is(err, errs.NotFound) {
		return s.composeOutline(env, from)
	}
	if err != nil {
		return nil, err
	}
	return projectfile.LoadOutline(path, s.workspace)
}

// values returns the values of the project file's variables. Without a path, the file is elsewhere.
func (s *scope) values(env *Env, path string) (map[string]string, error) {
	files := make([]string, len(s.varFiles))
	for i, file := range s.varFiles {
		files[i] = env.path(file)
	}
	if path != "" {
		return projectfile.Variables(path, s.vars, files, env.Environ)
	}
	values := map[string]string{}
	for _, file := range files {
		more, err := projectfile.ReadVarFile(file)
		if err != nil {
			return nil, err
		}
		maps.Copy(values, more)
	}
	given, err := projectfile.ParseVariables(s.vars)
	maps.Copy(values, given)
	return values, err
}

// byName reports whether the project was selected by its name.
func (s *scope) byName() bool { return s.project != "" && !isPath(s.project) }

func isPath(project string) bool {
	return strings.ContainsRune(project, filepath.Separator) || project == "." || project == ".."
}

func (s *selection) ref() *apppb.Ref {
	return &apppb.Ref{Project: s.project, App: s.app, Workspace: s.workspace}
}

// oneApp returns the app for a command that works on a single one: the one given,
// or the project's only app.
func (s *selection) oneApp() (*apppb.Ref, error) {
	ref := s.ref()
	if ref.App != "" {
		return ref, nil
	}
	if s.file == nil {
		return nil, usagef("select an app with -app")
	}
	if len(s.file.Apps) != 1 {
		return nil, usagef("project %s has several apps: select one with -app (%s)", s.project, strings.Join(s.file.Apps, ", "))
	}
	ref.App = s.file.Apps[0]
	return ref, nil
}
