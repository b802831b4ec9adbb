package state

import (
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/fsm/state/handover"
)

// currentDeployments returns those of an app's deployments that serve or are about to: the serving one, and the newest
// one that has not failed. The list must be sorted newest first.
func (tx *Tx) currentDeployments(app *apppb.Ref, all []*deploymentpb.Deployment) (current []*deploymentpb.Deployment) {
	newest := slices.IndexFunc(all, func(d *deploymentpb.Deployment) bool {
		return d.GetStatus() != deploymentpb.Status_STATUS_FAILED
	})
	serving := tx.ServingDeployment(app)
	for i, d := range all {
		if i == newest || d == serving {
			current = append(current, d)
		}
	}
	return current
}

// CopiesReachedBy returns the volumes among CopiesOfWorkspace to which a request for an app can write, also through
// other apps. It leaves out those that nothing mounts, and those of other apps that stay down with a failed writer.
func (tx *Tx) CopiesReachedBy(app *apppb.Ref) []*copiespb.Volume {
	project, workspace := app.GetProject(), app.GetWorkspace()
	volumes := tx.CopiesOfWorkspace(project, workspace)
	if len(volumes) == 0 {
		return nil
	}
	// The deployments name the apps, because an app that has left the project file may still run.
	byApp := map[string][]string{}
	var mounted []string
	for d := range tx.tables.deployments.ascend(tx, "app", key{}.str(project)) {
		name := d.GetApp().GetApp()
		_, isKnown := byApp[name]
		if !isKnown && d.GetApp().GetWorkspace() == workspace {
			byApp[name] = tx.copiesMountedBy(d.GetApp())
			mounted = append(mounted, byApp[name]...)
		}
	}
	return slices.DeleteFunc(slices.Clone(volumes), func(v *copiespb.Volume) bool {
		switch {
		case slices.Contains(byApp[app.GetApp()], v.GetId()):
			return false
		case !slices.Contains(mounted, v.GetId()):
			return true
		case isChanging(v) || tx.IsInUse(v):
			return false
		}
		world := tx.CopiesWorld(project, workspace, time.Time{})
		hasFailed := world.Lost(v, v.GetWriter()) || handover.Broken(v)
		return hasFailed && world.IsPinned(volumes, v)
	})
}

// copiesMountedBy returns the IDs of the volumes of those deployments of an app that may run. A deployment is recorded
// before its first container starts.
func (tx *Tx) copiesMountedBy(app *apppb.Ref) (ids []string) {
	all := tx.Deployments(app, false, 0)
	current := tx.currentDeployments(app, all)
	for _, d := range all {
		// Without the entrypoint, nothing tells whether an older deployment runs.
		mayRun := slices.Contains(current, d) || !d.GetEntrypoint() || len(tx.Instances(app, d.GetId(), false)) > 0
		if mayRun {
			ids = append(ids, d.GetStorage().GetMountedCopies()...)
		}
	}
	return ids
}
