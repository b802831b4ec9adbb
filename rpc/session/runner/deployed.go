package runner

import (
	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

// maxNamed bounds the schedules and the domains that are named for one app. They are only for messages.
const maxNamed = 5

// deployed returns what runs in the workspace of a job that deploys, so that its runner can tell what the project file no longer has.
// A job for one app could not look that up.
func deployed(tx *state.Tx, spec *jobpb.Spec) *runnerpb.Deployed {
	if op := spec.GetOperation(); op != jobpb.Operation_OPERATION_UP && op != jobpb.Operation_OPERATION_DEPLOY {
		return nil
	}
	workspace := &apppb.Ref{Project: spec.GetProject(), Workspace: spec.GetWorkspace()}
	all, byName := &runnerpb.Deployed{}, map[string]*runnerpb.DeployedApp{}
	for _, app := range tx.Project(spec.GetProject()).GetApps() {
		ref := &apppb.Ref{Project: spec.GetProject(), App: app.GetName(), Workspace: spec.GetWorkspace()}
		if len(tx.AppDeployments(ref, false, 1)) == 0 {
			continue
		}
		running := &runnerpb.DeployedApp{Name: app.GetName()}
		for _, schedule := range tx.ServingDeployment(ref).GetSchedules() {
			running.Schedules = appendNamed(running.Schedules, schedule.GetName())
		}
		all.Apps, byName[app.GetName()] = append(all.Apps, running), running
	}
	for _, host := range tx.HostnamesAndPaths(workspace) {
		app := byName[host.GetApp().GetApp()]
		added := host.GetPath() != "" || !state.IsLabel(host.GetName())
		if app != nil && added && host.GetRedirect() == "" {
			app.Domains = appendNamed(app.Domains, host.GetName()+host.GetPath())
		}
	}
	for _, db := range tx.Databases(workspace) {
		all.Databases = append(all.Databases, db.Name())
	}
	return all
}

func appendNamed(names []string, name string) []string {
	if len(names) == maxNamed {
		return names
	}
	return append(names, name)
}
