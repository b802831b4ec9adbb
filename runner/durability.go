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
		if lasting, ok := appDurability(project, app, table); ok {
			all[app.Name] = lasting
		}
	}
	return all
}

func appDurability(project *projectfile.Project, app *projectfile.App, table *plugin.Table) (plugin.Durability, bool) {
	described := plugin.App{Project: project.Name, Name: app.Name, Workspace: project.Workspace, Dir: app.Dir}
	c := &valueCheck{req: plugin.CheckRequest{App: described}}
	keeper, ok := checkValues(c, app.Deploy, table.Platform, "artifact", "deployment").(plugin.Keeper)
	if !ok {
		return plugin.Durability{}, false
	}
	return keeper.Durability(described, project.Dir), true
}
