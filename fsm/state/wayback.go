package state

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/internal/backup"
)

// This file decides whether the volumes of a deployment may return by themselves if it fails. They may if that drops no
// write which anybody has seen confirmed, and leaves no other data ahead of them.

// HasWayBack reports whether a job may still return the volumes of a deployment. The deployment may be nil.
func HasWayBack(d *deploymentpb.Deployment) bool {
	isGone := d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED
	return d.GetWayBack() != nil && d.GetWayBack().GetObstacle() == "" && !isGone
}

// WayBackObstacle says why a deployment that is about to start can have no way back, or returns "".
func WayBackObstacle(tx *Tx, d *deploymentpb.Deployment) string {
	workspace := &apppb.Ref{Project: d.GetApp().GetProject(), Workspace: d.GetApp().GetWorkspace()}
	if !d.GetEntrypoint() || (d.MayEnd() && d.GetService().GetWorker()) {
		return "the cluster cannot tell what the new version has done"
	}
	if databases := tx.Databases(workspace); len(databases) > 0 {
		return "database " + databases[0].Name() + " would not go back with them"
	}
	for _, v := range tx.DraftCheckpoint(workspace.GetProject(), workspace.GetWorkspace()).GetVolumes() {
		if !d.GetStorage().Has(v.GetName()) {
			return "volume " + v.GetName() + " would not go back with them"
		}
	}
	for _, v := range d.GetStorage().GetVolumes() {
		copies := tx.Copies(v.GetId())
		switch {
		case copies == nil:
			return "the plain volume " + v.GetName() + " cannot go back"
		case copies.GetOptions().GetShared() || d.GetInstances() > 1:
			return "volume " + v.GetName() + " is shared"
		}
	}
	for _, other := range tx.AppDeployments(workspace, false, 0) {
		if obstacle := obstacleIn(other, d); obstacle != "" {
			return obstacle
		}
	}
	return ""
}

// obstacleIn is the part of WayBackObstacle for one deployment of the workspace, which may be d itself.
func obstacleIn(other, d *deploymentpb.Deployment) string {
	name := other.GetApp().GetApp()
	if len(backup.Uncovered(other.GetStorage())) > 0 {
		return "app " + name + " writes to a directory or an external volume, which would not go back"
	}
	if name == d.GetApp().GetApp() {
		return ""
	}
	isMountedByBoth := func(id string) bool { return slices.Contains(d.GetStorage().GetMountedCopies(), id) }
	if slices.ContainsFunc(other.GetStorage().GetMountedCopies(), isMountedByBoth) {
		return "app " + name + " mounts them too"
	}
	// All apps find each other by name. Only a backend that takes no visitors is known not to pass any on.
	takesVisitors := !other.GetService().GetWorker() || len(other.GetPorts()) > 0
	isBackend := slices.Contains(d.GetUses(), name) && !slices.Contains(other.GetUses(), d.GetApp().GetApp())
	if !other.IsOver() && (takesVisitors || !isBackend) {
		return "app " + name + " could reach the new version"
	}
	return ""
}

// WriterSince returns a job that may have written to a volume since a deployment got its way back, or nil.
func WriterSince(tx *Tx, d *deploymentpb.Deployment) *jobpb.Job {
	for _, job := range tx.JobsOfProject(d.GetApp().GetProject()) {
		spec := job.GetSpec()
		writes := spec.GetFiles().Writes() || spec.GetOperation() == jobpb.Operation_OPERATION_VOLUME_RESTORE
		hasEndedBefore := JobEnded(job) && job.GetEndedAt().AsTime().Before(d.GetWayBack().GetSince().AsTime())
		hasRun := job.GetAssignedAt() != nil
		if writes && hasRun && !hasEndedBefore && spec.GetWorkspace() == d.GetApp().GetWorkspace() {
			return job
		}
	}
	return nil
}
