package runner

import (
	"slices"
	"strings"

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

// WrittenDirectories returns the outermost directories of the project to which apps write, sorted by their paths.
func WrittenDirectories(durability map[string]plugin.Durability) []plugin.Data {
	var all, outermost []plugin.Data
	for _, lasting := range durability {
		all = append(all, lasting.Data...)
	}
	slices.SortFunc(all, func(a, b plugin.Data) int { return strings.Compare(a.Dir, b.Dir) })
	for _, data := range all {
		contains := func(outer plugin.Data) bool { return outer.Contains(data.Dir) }
		if data.Dir != "" && !slices.ContainsFunc(outermost, contains) {
			outermost = append(outermost, data)
		}
	}
	return outermost
}
