package projectfile

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/hcl/v2"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/internal/textfile"
	"waypoint/runner/projectfile/eval"
)

// FileName is the name of a project file.
const FileName = "waypoint.hcl"

// DefaultWorkspace is the workspace if none is given.
const DefaultWorkspace = "default"

// Project is a project file, evaluated for one workspace.
type Project struct {
	Path      string // absolute path of the file
	Dir       string // directory of the file
	Name      string
	Workspace string
	Apps      []*App      // in the file's order
	Databases []*Database // likewise
	Disabled  []string    // services of Compose files whose profiles are not selected; they are no apps, but have not been removed
	// Secrets are the values of sensitive variables by name. Those of an object also have entries
	// of their own, such as "login.password".
	Secrets map[string]string
	// Unsupported are parts of the file that have no effect.
	Unsupported hclfile.Mistakes
	Missing     []string         // variables that have a placeholder; see Options
	Warnings    hclfile.Mistakes // about what Compose files mean here
	// Needs are the absolute paths that a runner must get even if they are ignored: .env files, and what Compose files name.
	Needs []string

	evaluator *eval.Evaluator
}

// App is one app of a project, with the overrides of the workspace applied.
type App struct {
	Name string
	Dir  string            // absolute; the project's directory unless the app sets path
	Env  map[string]string // the config block's variables; never nil
	// Files are the config block's variables that instances write to files, sorted
	// by name. None of them is also in Env.
	Files  []File
	Policy *Policy // nil if the file sets no part of it
	// BeforeRelease is a command that runs once in an instance of each new version
	// before it gets traffic; empty: none.
	BeforeRelease []string
	// Service is what the url and health blocks say; never nil.
	Service *deploymentpb.Service
	Rules   *hostnamepb.Rules // what the url block says about requests; nil without one
	Backups []VolumeBackup

	Schedules []*deploymentpb.ScheduleSpec

	// NoEntrypoint says that the app runs without the entrypoint.
	NoEntrypoint bool
	// Unsupported are parts of the file that the app needs and this version does not have.
	Unsupported hclfile.Mistakes
	dynamic     map[string]hclfile.Mistake // for Unsupported, by variable or file

	// Stages that the file omits are nil.
	Build    *Stage
	Registry *Stage
	Deploy   *Stage
	Release  *Stage
}

// File is a variable that the app reads from a file.
type File struct {
	Name    string // name of the variable
	Path    string
	Content string
	Mode    uint32 // 0: the cluster's default
	Owner   string // empty: the user of the process that writes it
}

// Policy is how an app applies configuration changes. Empty fields mean the default.
type Policy struct {
	Reload         string // one of ReloadNames
	Signal         string
	MaxUnavailable string
}

// Stage is what an app does in one stage of an operation.
type Stage struct {
	Use   *Use
	Hooks []Hook

	noEntrypoint bool
}

// Hook is a command that runs in the app's directory before or after a stage.
type Hook struct {
	When     When
	Command  []string // not empty
	Continue bool     // ignore a failure of the command
}

// When is when a hook runs, relative to its stage.
type When string

// A hook runs before or after its stage.
const (
	Before When = "before"
	After  When = "after"
)

// App returns the app with this name, or nil.
func (p *Project) App(name string) *App {
	for _, app := range p.Apps {
		if app.Name == name {
			return app
		}
	}
	return nil
}

// Names returns the names of all apps in the file's order.
func (p *Project) Names() []string {
	names := make([]string, 0, len(p.Apps))
	for _, app := range p.Apps {
		names = append(names, app.Name)
	}
	return names
}

// HooksAt returns the hooks before or after the stage. A nil stage has none.
func (s *Stage) HooksAt(when When) []Hook {
	if s == nil {
		return nil
	}
	var hooks []Hook
	for _, hook := range s.Hooks {
		if hook.When == when {
			hooks = append(hooks, hook)
		}
	}
	return hooks
}

// FindProject returns the path of the project file in dir or its nearest parent. If
// there is none, the error is errs.NotFound.
func FindProject(dir string) (string, error) {
	start, err := filepath.Abs(dir)
	if err != nil {
		return "", errs.New(errs.Invalid, "find project file: %w", err)
	}
	for parent := start; ; parent = filepath.Dir(parent) {
		path := filepath.Join(parent, FileName)
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() {
			return path, nil
		}
		if parent == filepath.Dir(parent) {
			return "", errs.New(errs.NotFound, "no %s in %s or its parents; %s", FileName, start, cmp.Or(Misnamed(start), `create one with "waypoint init"`))
		}
	}
}

// Options are what a project file is evaluated with.
type Options struct {
	Workspace string            // empty: DefaultWorkspace
	Stored    map[string]string // values of variables that the cluster keeps; files named *.auto.wpvars override them
	Given     map[string]string // values from Variables, which override all others
	Environ   []string          // "NAME=value", for variables with env
	Commit    *eval.Commit      // that the directory was taken from; nil: ask git
	// Placeholders gives variables without a value one that fits their type, to check the
	// rest of the file: "1", 1 or true, and collections of them.
	Placeholders bool

	Name      string // of a project whose Compose files name none; default: that of their directory
	Temporary bool   // the directory is removed after the job, so Compose files cannot mount its files
}

// LoadProject reads the project file at path and evaluates it. If the file is invalid, the
// error is errs.Invalid with one line per mistake: file:line,column and what to do. Call Close when
// the project and what its plugins have decoded are no longer used.
func LoadProject(path string, options Options) (*Project, error) {
	l, src, err := newLoader(path, options)
	if err != nil {
		return nil, err
	}
	if diags := l.evaluator.Run(func() hcl.Diagnostics { return l.load(src) }); diags.HasErrors() {
		return nil, errors.Join(diagnosticsError(diags, l.dir), l.project.Close())
	}
	if err := addProblems(l); err != nil {
		return nil, errors.Join(err, l.project.Close())
	}
	l.project.Needs = append(l.project.Needs, l.evaluator.EnvFiles()...)
	return l.project, nil
}

// MissingVariables returns the variables of the project file at path that have no value. It does not
// evaluate the rest of the file.
func MissingVariables(path string, options Options) ([]string, error) {
	options.Placeholders = true
	l, src, err := newLoader(path, options)
	if err != nil {
		return nil, err
	}
	diags := l.evaluator.Run(func() hcl.Diagnostics {
		root, diags := parse(l.evaluator, src, l.path, l.translation)
		if !diags.HasErrors() {
			_, diags = l.variables(root.Variables)
		}
		return diags
	})
	if diags.HasErrors() {
		return nil, diagnosticsError(diags, l.dir)
	}
	return l.project.Missing, nil
}

// Close deletes the results of templates.
func (p *Project) Close() error { return p.evaluator.Close() }

// readFile returns the absolute path and the content of the project file at path.
func readFile(path string) (abs string, src []byte, err error) {
	if abs, err = filepath.Abs(path); err != nil {
		return "", nil, errs.New(errs.Invalid, "read project file: %w", err)
	}
	if src, err = eval.ReadText(abs, textfile.Normalize); errors.Is(err, fs.ErrNotExist) {
		return "", nil, errs.New(errs.NotFound, "read project file: %w", err)
	} else if err != nil {
		return "", nil, errs.New(errs.Invalid, "read project file: %w", err)
	}
	return abs, src, nil
}
