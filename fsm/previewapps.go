package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxPreviewApps is how many apps a preview may add to its project, so that it cannot use up maxApps.
const maxPreviewApps = 50

// notePreviewApps records in a project's new row which of the named apps only previews have. Such an app becomes an
// ordinary one when anybody but the job of a preview names it, as after a merge.
func notePreviewApps(o *op, old, row *projectpb.Project, named []string) error {
	workspace := callingPreview(o)
	added := 0
	for _, app := range row.GetApps() {
		switch {
		case !slices.Contains(named, app.GetName()):
		case workspace == "":
			app.Previews = nil
		case !hasApp(old, app.GetName()) || !app.IsIn(workspace):
			app.Previews = append(app.Previews, workspace)
			slices.Sort(app.Previews)
		}
		if slices.Contains(app.GetPreviews(), workspace) {
			added++
		}
	}
	if added > maxPreviewApps {
		return errs.New(errs.Exhausted, "preview %s would add %d apps to project %s, and may add at most %d: "+
			`register them with "waypoint project apply"`, workspace, added, row.GetName(), maxPreviewApps)
	}
	return nil
}

// forgetPreviewApps removes the apps from a project that only a removed preview had. An app stays if a user has
// prepared it for another workspace.
func forgetPreviewApps(o *op, project, workspace string) {
	old := o.Project(project)
	isOwn := func(app *projectpb.App) bool { return slices.Contains(app.GetPreviews(), workspace) }
	if !slices.ContainsFunc(old.GetApps(), isOwn) {
		return
	}
	row := proto.CloneOf(old)
	row.Apps = slices.DeleteFunc(row.Apps, func(app *projectpb.App) bool {
		return isOwn(app) && len(app.GetPreviews()) == 1 && !hasRows(o, project, app.GetName())
	})
	for _, app := range row.GetApps() {
		app.Previews = slices.DeleteFunc(app.Previews, func(name string) bool { return name == workspace })
	}
	row.Version++
	row.UpdatedAt = o.now
	state.Put(o.WriteTx, row)
}

// hasRows reports whether an app has operations, configuration or hostnames in any workspace.
func hasRows(o *op, project, app string) bool {
	counts := func(c *commandpb.Counters) bool { return c.GetApp().GetApp() == app }
	configures := func(v *configpb.Variable) bool { return v.GetScope().GetApp() == app }
	return slices.ContainsFunc(o.ProjectCounters(project), counts) ||
		slices.ContainsFunc(o.ProjectVariables(project), configures) ||
		len(o.HostnamesAndPaths(&apppb.Ref{Project: project, App: app})) > 0
}
