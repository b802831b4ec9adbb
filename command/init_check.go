package command

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/eval"
)

// originalPage is about project files of HashiCorp Waypoint.
const originalPage = "docs/guides/from-waypoint.md"

// findings is what may keep "waypoint up" from running a project file that has no mistakes.
type findings struct {
	file     *projectfile.Outline
	runnable []string // apps that need nothing that this version lacks
	lacking  []error  // what the others need
	values   []error  // caused by variables, files or the commit, which may be different for "waypoint up"
	missing  []string // variables without a value
	ignored  hclfile.Mistakes
}

// checkProject evaluates the file and checks its stages. Constants that are wrong are an error.
func checkProject(env *cli.Env, file *projectfile.Outline, workspace string) (*findings, error) {
	vars, err := (&cli.Scope{}).Variables(env, file.Path)
	if err == nil {
		err = checkEnviron(env, file, vars)
	}
	if err != nil {
		return nil, err
	}
	project, err := projectfile.LoadProject(file.Path, projectfile.Options{Workspace: workspace, Given: vars, Environ: env.Environ, Placeholders: true})
	if err != nil {
		return nil, err
	}
	defer project.Close()
	plugins, err := runner.BuiltIn()
	if err != nil {
		return nil, err
	}
	f := &findings{file: file, missing: project.Missing, ignored: project.Unsupported}
	if err := f.check(project, plugins); err != nil {
		return nil, err
	}
	return f, nil
}

// blocked returns an error if no app can run, whatever the values of the variables.
func (f *findings) blocked() error {
	if len(f.lacking) == 0 || len(f.runnable) > 0 {
		return nil
	}
	return errs.New(errs.Unimplemented, "%s cannot run with this version (see %s):\n%w", f.file.Path, originalPage, errors.Join(f.lacking...))
}

// check returns the mistakes of the project, and records all else.
func (f *findings) check(project *projectfile.Project, plugins *plugin.Table) error {
	wrong := runner.CheckDatabases(project)
	var apps []*projectfile.App
	for _, app := range project.Apps {
		found := runner.Check([]*projectfile.App{app}, plugins)
		if len(found) == 0 {
			apps, f.runnable = append(apps, app), append(f.runnable, app.Name)
		}
		for _, err := range found {
			if errs.Is(err, errs.Unimplemented) {
				f.lacking = append(f.lacking, err)
			} else {
				wrong = append(wrong, err)
			}
		}
	}
	check := func(unknown eval.Unknown) []error {
		return runner.CheckValues(project, apps, plugins, runner.CheckOptions{Operation: jobpb.Operation_OPERATION_UP, Unknown: unknown})
	}
	if wrong = append(wrong, check(eval.Unknown{Variables: f.file.Variables, Files: true, Git: true})...); len(wrong) > 0 {
		return errors.Join(append(wrong, f.lacking...)...)
	}
	// Errors quote values, so secrets are left out too.
	f.values = check(eval.Unknown{Variables: slices.DeleteFunc(slices.Clone(f.file.Variables), func(name string) bool {
		return project.Secrets[name] == "" && !slices.Contains(project.Missing, name)
	})})
	return nil
}

// print says whether the file can run, and why not.
func (f *findings) print(w io.Writer) {
	state := "is valid"
	switch {
	case len(f.values) > 0:
		state = "cannot run yet"
	case len(f.lacking) > 0:
		state = "can run only in part"
	}
	fmt.Fprintf(w, "%s %s: project %s with %s.\n", f.file.Path, state, f.file.Name, strings.Join(f.file.Apps, ", "))
	list := func(title string, err error) {
		if err == nil || err.Error() == "" {
			return
		}
		fmt.Fprintln(w, title)
		for line := range strings.SplitSeq(err.Error(), "\n") {
			fmt.Fprintf(w, "  %s\n", output.Escape(line))
		}
	}
	list("With the variables and files that are here, these parts would fail:", errors.Join(f.values...))
	list("These parts do not work with this version (see "+originalPage+"):", errors.Join(f.lacking...))
	list("These parts have no effect:", f.ignored)
}

// next returns what the user can do next. Unset says that variables have no value in the cluster either.
func (f *findings) next(workspace string, unset bool) string {
	up := "waypoint up"
	if workspace != "" {
		up += " -workspace=" + workspace
	}
	if f.blocked() != nil {
		return "replace the parts that cannot run"
	}
	if len(f.lacking) > 0 {
		up += " -app=" + f.runnable[0]
	}
	switch {
	case len(f.values) > 0:
		return "correct those parts or their variables, then " + up
	case unset:
		return "set the variables, then " + up
	}
	return up
}
