package command

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner"
	"waypoint/runner/projectfile"
)

// originalPage names the topic of the manual about project files of HashiCorp Waypoint.
const originalPage = `"waypoint help from-waypoint"`

// findings is what may keep "waypoint up" from running a project file that has no mistakes.
type findings struct {
	*runner.Review
	file  *projectfile.Outline
	draft *projectfile.Draft // nil unless the file has just been translated from Compose files

	missing []string         // the variables without a value
	ignored hclfile.Mistakes // the parts of the file that have no effect
}

// checkProject evaluates the project file and checks its stages.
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
	review, err := runner.ReviewProject(project, plugins, runner.CheckOptions{})
	if err != nil {
		return nil, err
	}
	return &findings{
		Review:  review,
		file:    file,
		draft:   options.Draft,
		missing: project.Missing,
		ignored: project.Unsupported,
	}, nil
}

// blocked returns an error if no app can run, whatever the values of the variables.
func (f *findings) blocked() error {
	if len(f.Lacking) == 0 || len(f.Runnable) > 0 {
		return nil
	}
	return errs.New(errs.Unimplemented, "%s cannot run with this version (see %s):\n%w",
		f.file.Path, originalPage, errors.Join(f.Lacking...))
}

// print says whether the file can run, and why not. If no app can run, it leaves that to the error of blocked.
func (f *findings) print(w io.Writer) {
	if f.blocked() != nil {
		return
	}
	state := "is valid"
	switch {
	case len(f.Values) > 0:
		state = "cannot run yet"
	case len(f.Lacking) > 0:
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
	list("With the variables and files that are here, these parts would fail:", errors.Join(f.Values...))
	list("These parts do not work with this version (see "+originalPage+"):", errors.Join(f.Lacking...))
	list("These parts have no effect:", f.ignored)
	for _, warning := range f.Warnings {
		fmt.Fprintf(w, "Warning: %s\n", output.Escape(warning))
	}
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
	if len(f.Lacking) > 0 {
		up += " -app=" + f.Runnable[0]
	}
	switch {
	case len(f.Values) > 0:
		return "correct those parts or their variables, then " + up
	case unset:
		return "set the variables, then " + up
	}
	return up
}
