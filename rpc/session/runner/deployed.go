package runner

import (
	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

// maxNamed bounds the schedules and the domains that are named for one app. They are only for messages.
const maxNamed = 5

// deployed returns what runs in the workspace of a job that deploys, so that the runner can tell what has been removed
// from the project file. The credential of a job for one app is not allowed to look that up.
func deployed(tx *state.Tx, spec *jobpb.Spec) *runnerpb.Deployed {
	if !spec.Deploys() {
		return nil
	}
	workspace := &apppb.Ref{Project: spec.GetProject(), Workspace: spec.GetWorkspace()}
	all := &runnerpb.Deployed{}
	byName := map[string]*runnerpb.DeployedApp{}
	for _, app := range tx.Project(spec.GetProject()).GetApps() {
		ref := &apppb.Ref{Project: spec.GetProject(), App: app.GetName(), Workspace: spec.GetWorkspace()}
		if len(tx.AppDeployments(ref, false, 1)) == 0 {
			continue
		}
		running := &runnerpb.DeployedApp{Name: app.GetName()}
		for _, schedule := range tx.ServingDeployment(ref).GetSchedules() {
			running.Schedules = appendNamed(running.Schedules, schedule.GetName())
		}
		all.Apps = append(all.Apps, running)
		byName[app.GetName()] = running
	}
	for _, host := range tx.HostnamesAndPaths(workspace) {
		app := byName[host.GetApp().GetApp()]
		addedByUser := host.GetPath() != "" || !state.IsLabel(host.GetName())
		if app != nil && addedByUser && host.GetRedirect() == "" {
			app.Domains = appendNamed(app.Domains, host.GetName()+host.GetPath())
		}
	}
	for _, db := range tx.Databases(workspace) {
		if !state.IsKeptForBackup(db) { // It ends by itself, so nobody is to be told to destroy it.
			all.Databases = append(all.Databases, db.Name())
		}
	}
	return all
}

func appendNamed(names []string, name string) []string {
	if len(names) == maxNamed {
		return names
	}
	return append(names, name)
}
