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

// originalPage is the page of the documentation about project files of HashiCorp Waypoint.
const originalPage = "docs/guides/from-waypoint.md"

// findings is what may keep "waypoint up" from running a project file that has no mistakes.
type findings struct {
	file  *projectfile.Outline
	draft *projectfile.Draft // nil unless the file has just been translated from Compose files
	data  outlook

	demands map[string]plugin.Demands // by app

	runnable []string         // the apps that need nothing that this version lacks
	lacking  []error          // what the other apps need and this version lacks
	values   []error          // errors caused by variables, files or the commit, which may all differ for "waypoint up"
	missing  []string         // the variables without a value
	ignored  hclfile.Mistakes // the parts of the file that have no effect
}

// checkProject evaluates the project file and checks its stages. A wrong value is an error only if it is a constant;
// other problems are findings.
func checkProject(env *cli.Env, file *projectfile.Outline, options projectfile.Options) (*findings, error) {
	if err := checkEnviron(env, file, options.Given); err != nil {
		return nil, err
	}
	options.Environ = env.Environ
	options.Placeholders = true
	project, err := projectfile.LoadProject(file.Path, options)
	if err != nil {
		return nil, err
	}
	defer project.Close()
	plugins, err := runner.BuiltIn()
	if err != nil {
		return nil, err
	}
	f := &findings{file: file, draft: options.Draft, missing: project.Missing, ignored: project.Unsupported}
	if err := f.check(project, plugins); err != nil {
		return nil, err
	}
	var databaseApps []string
	if f.draft != nil {
		databaseApps = f.draft.DatabaseApps
	}
	f.demands = runner.DemandsOf(project, project.Apps, plugins)
	f.data = outlookOf(project, runner.DurabilityOf(project, plugins), f.demands, databaseApps)
	return f, nil
}

// blocked returns an error if no app can run, whatever the values of the variables.
func (f *findings) blocked() error {
	if len(f.lacking) == 0 || len(f.runnable) > 0 {
		return nil
	}
	return errs.New(errs.Unimplemented, "%s cannot run with this version (see %s):\n%w",
		f.file.Path, originalPage, errors.Join(f.lacking...))
}

// check returns the mistakes of the project as an error, and records all other problems in f.
func (f *findings) check(project *projectfile.Project, plugins *plugin.Table) error {
	wrong := runner.CheckDatabases(project)
	var apps []*projectfile.App
	for _, app := range project.Apps {
		found := runner.Check([]*projectfile.App{app}, plugins)
		if len(found) == 0 {
			apps = append(apps, app)
			f.runnable = append(f.runnable, app.Name)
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
		options := runner.CheckOptions{Operation: jobpb.Operation_OPERATION_UP, Unknown: unknown}
		return runner.CheckValues(project, apps, plugins, options)
	}
	// The first check treats everything that may change as unknown, so it finds only constants that are wrong.
	wrong = append(wrong, check(eval.Unknown{Variables: f.file.Variables, Files: true, Git: true})...)
	if len(wrong) > 0 {
		return errors.Join(append(wrong, f.lacking...)...)
	}
	// The second check uses the values that are here. Errors quote values, so secrets stay unknown too.
	var unknown []string
	for _, name := range f.file.Variables {
		if project.Secrets[name] != "" || slices.Contains(slices.Concat(project.Missing, project.Deferred), name) {
			unknown = append(unknown, name)
		}
	}
	f.values = check(eval.Unknown{Variables: unknown})
	return nil
}

// print says whether the file can run, and why not. If no app can run, it leaves that to the error of blocked.
func (f *findings) print(w io.Writer) {
	if f.blocked() != nil {
		return
	}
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

// next returns what the user can do next. unset means that some variables have no value, neither here nor in the
// cluster.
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
