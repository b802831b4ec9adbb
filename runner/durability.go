package runner

import (
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// DurabilityOf returns what lasts of the apps of a project, by the names of the apps. An app is missing if its
// platform cannot tell, or if its deploy stage has a mistake.
func DurabilityOf(project *projectfile.Project, table *plugin.Table) map[string]plugin.Durability {
	all := map[string]plugin.Durability{}
	for _, app := range project.Apps {
		described := plugin.App{Project: project.Name, Name: app.Name, Workspace: project.Workspace, Dir: app.Dir}
		c := &valueCheck{req: plugin.CheckRequest{App: described}}
		body := checkValues(c, app.Deploy, table.Platform, "artifact", "deployment")
		if keeper, ok := body.(plugin.Keeper); ok {
			all[app.Name] = keeper.Durability(described, project.Dir)
		}
	}
	return all
}
