package runner

import (
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// DataOf returns the places to which the apps of a project write, by the names of the apps. An app is missing if its
// platform cannot tell, or if its deploy stage has a mistake.
func DataOf(project *projectfile.Project, table *plugin.Table) map[string][]plugin.Data {
	all := map[string][]plugin.Data{}
	for _, app := range project.Apps {
		described := plugin.App{Project: project.Name, Name: app.Name, Workspace: project.Workspace, Dir: app.Dir}
		c := &valueCheck{req: plugin.CheckRequest{App: described}}
		body := checkValues(c, app.Deploy, table.Platform, "artifact", "deployment")
		if keeper, ok := body.(plugin.Keeper); ok {
			all[app.Name] = keeper.Data(described, project.Dir)
		}
	}
	return all
}
