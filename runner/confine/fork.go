package confine

import (
	"io"

	"waypoint/api/runnerpb"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// Fork gives a fork that is no preview the rules by which a preview leaves other workspaces alone. A use block that is
// written for the fork stays as it is, unless the apps are offline, and so do builds. The workspaces of a trial get
// the same rules. Temporary is as in plugin.App.
func Fork(project *projectfile.Project, known *runnerpb.Registration, temporary bool, output io.Writer) {
	kind := "fork"
	if known.GetOffline() && known.GetFork() == nil {
		kind = "trial"
	}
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
			Warn:       warnOnce(output, kind, app),
		}
		described := plugin.App{
			Project:   project.Name,
			Name:      app.Name,
			Workspace: project.Workspace,
			Dir:       app.Dir,
			Temporary: temporary,
			Preview:   fork,
		}
		if app.Deploy == nil || !app.Deploy.IsOwn {
			adaptApp(app, fork)
		}
		var shared []*projectfile.Stage
		for _, stage := range []*projectfile.Stage{app.Registry, app.Deploy, app.Release} {
			if stage != nil && stage.Use != nil && stage.IsOwn && !known.GetOffline() {
				fork.Warn("gets all that its own block at " + stage.Use.Position() + " names, even if others use it")
			} else {
				shared = append(shared, stage)
			}
		}
		restrictStages(shared, described)
	}
}
