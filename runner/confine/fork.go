package confine

import (
	"fmt"
	"io"
	"sync"

	"waypoint/api/runnerpb"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// Fork gives a fork that is no preview the rules by which a preview leaves other workspaces alone. A use block that is
// written for the fork stays as it is, and so do builds. Temporary is as in plugin.App.
func Fork(project *projectfile.Project, known *runnerpb.Registration, temporary bool, output io.Writer) {
	var copied []string
	for _, v := range known.GetVolumes() {
		if v.GetWorkspace() == project.Workspace && v.GetHasCopies() {
			copied = append(copied, v.GetName())
		}
	}
	for _, app := range project.Apps {
		fork := &plugin.Preview{
			IsFork:     true,
			Copied:     copied,
			ProjectDir: project.Dir,
			CheckPath:  project.CheckPath,
			Warn:       warnOnce(output, "fork", app),
		}
		described := plugin.App{
			Project:   project.Name,
			Name:      app.Name,
			Workspace: project.Workspace,
			Dir:       app.Dir,
			Temporary: temporary,
			Preview:   fork,
		}
		restrict := func(target any) error {
			if body, ok := target.(plugin.Confinable); ok {
				return body.Confine(described)
			}
			return nil
		}
		if app.Deploy == nil || !app.Deploy.IsOwn {
			adaptApp(app, fork)
		}
		for _, stage := range []*projectfile.Stage{app.Registry, app.Deploy, app.Release} {
			switch {
			case stage == nil || stage.Use == nil:
			case stage.IsOwn:
				fork.Warn("gets all that its own block at " + stage.Use.Position() + " names, even if others use it")
			default:
				stage.Use.Restrict(restrict)
			}
		}
	}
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
