// Package confine keeps the project file of a pull request within its preview. It leaves out what would reach other
// workspaces, and lets each plugin do the same for its body: see plugin.Confinable. In the jobs of previews and of
// limited tokens, it also refuses what needs an allowance that the project lacks.
//
// It must not know jobs, or call the cluster. The servers decide which values a preview gets.
package confine

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"waypoint/api/backuppb"
	"waypoint/api/runnerpb"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// Root returns the working tree that has a directory, or the directory itself if it is in none.
func Root(dir string) string {
	for parent := dir; parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
		if _, err := os.Lstat(filepath.Join(parent, ".git")); err == nil {
			return parent
		}
	}
	return dir
}

// WarnOfWithheld names the values that the servers keep from a job, if there are any.
func WarnOfWithheld(output io.Writer, project string, known *runnerpb.Registration) {
	if known.GetOnlyMarkedValues() {
		warnOfUnmarked(output, project, known)
		return
	}
	if names := known.GetWithheldVariables(); len(names) > 0 {
		fmt.Fprintf(output, "Warning: a preview does not get the stored values of %s. If it needs a value, %s.\n",
			strings.Join(names, ", "), projectfile.PreviewRemedy("NAME"))
	}
	if names := known.GetWithheldConfig(); len(names) > 0 {
		fmt.Fprintf(output, "Warning: a preview does not get the configuration %s. If it needs a value, set one with "+
			`"waypoint config set -only-previews NAME=...", or share it with "waypoint config set -previews NAME".`+
			"\n", strings.Join(names, ", "))
	}
}

// Project changes a project that was loaded with projectfile.Options.PreviewRoot, and writes warnings to output. It
// returns the value of plugin.App.Preview for each app, by name. Temporary is as in plugin.App.
func Project(project *projectfile.Project, temporary bool, output io.Writer) (map[string]*plugin.Preview, error) {
	for _, db := range project.Databases {
		db.Backup.Store = &backuppb.Store{}
	}
	previews := map[string]*plugin.Preview{}
	for _, app := range project.Apps {
		if err := project.CheckPath(app.Dir); err != nil {
			return nil, fmt.Errorf("the path of app %s: %w", app.Name, err)
		}
		warn := warnOnce(output, "preview", app)
		preview := &plugin.Preview{ProjectDir: project.Dir, CheckPath: project.CheckPath, Warn: warn}
		previews[app.Name] = preview
		adaptApp(app, preview)
		stages := []*projectfile.Stage{app.Build, app.Registry, app.Deploy, app.Release}
		restrictStages(stages, plugin.App{
			Project:   project.Name,
			Name:      app.Name,
			Workspace: project.Workspace,
			Dir:       app.Dir,
			Temporary: temporary,
			Preview:   preview,
		})
	}
	return previews, nil
}

// warnOnce returns plugin.Preview.Warn for an app in a kind of workspace, which is "fork" or "preview".
func warnOnce(output io.Writer, kind string, app *projectfile.App) func(string) {
	var written sync.Map
	return func(text string) {
		if _, isRepeated := written.LoadOrStore(text, true); !isRepeated {
			fmt.Fprintf(output, "Warning: in a %s, %s %s.\n", kind, app.Name, text)
		}
	}
}

func adaptApp(app *projectfile.App, preview *plugin.Preview) {
	if len(app.Schedules) > 0 {
		preview.Warn(`runs its schedules only with "waypoint schedule run"`)
	}
	if app.Deploy != nil && app.Deploy.Use != nil && app.Deploy.Use.Plugin == "local" {
		// The processes of all workspaces share the ports of their machine.
		plugin.LeaveOut(preview, "its fixed port, and must listen on PORT", &app.Service.Port)
		plugin.LeaveOut(preview, "its extra ports", &app.Service.ExtraPorts)
	}
}

func restrictStages(stages []*projectfile.Stage, described plugin.App) {
	restrict := func(target any) error {
		if body, ok := target.(plugin.Confinable); ok {
			return body.Confine(described)
		}
		return nil
	}
	for _, stage := range stages {
		if stage != nil && stage.Use != nil {
			stage.Use.Restrict(restrict)
		}
	}
}
