package state

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

func releaseTable() *table[*deploymentpb.Release] {
	return historyTable[*deploymentpb.Release]("releases")
}

// Release returns a release.
func (tx *Tx) Release(id string) *deploymentpb.Release {
	return tx.tables.releases.get(tx, key{}.str(id))
}

// Releases lists at most limit releases, newest first; limit 0 is no limit.
func (tx *Tx) Releases(ref *apppb.Ref, limit int) []*deploymentpb.Release {
	return first(newest(tx.tables.releases, tx, ref), limit, all)
}

// ReleasesOf lists the releases that a job's attempt made.
func (tx *Tx) ReleasesOf(fence *deploymentpb.Fence) []*deploymentpb.Release {
	return first(tx.tables.releases.ascend(tx, "fence", key{}.fence(fence)), 0, all)
}

// CurrentRelease returns the newest release that succeeded: the one that the
// app's workspace points at.
func (tx *Tx) CurrentRelease(ref *apppb.Ref) *deploymentpb.Release {
	for r := range newest(tx.tables.releases, tx, ref) {
		if r.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
			return r
		}
	}
	return nil
}

// ServingDeployment returns the deployment of the current release, which the app's URLs lead to.
// It returns nil if there is no such deployment or it was destroyed.
func (tx *Tx) ServingDeployment(ref *apppb.Ref) *deploymentpb.Deployment {
	d := tx.Deployment(tx.CurrentRelease(ref).GetDeploymentId())
	if d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
		return nil
	}
	return d
}

// IsKeptForShell reports whether the instances of a deployment must not start their command. That is so if it has failed
// while no version serves, unless its user has asked to keep it running.
func (tx *Tx) IsKeptForShell(d *deploymentpb.Deployment) bool {
	if d.GetStatus() != deploymentpb.Status_STATUS_FAILED || d.GetDatabase() || d.IsTask() {
		return false
	}
	return tx.ServingDeployment(d.GetApp()) == nil && !tx.Job(d.GetFence().GetJobId()).GetSpec().GetKeepFailed()
}

// DefaultDeployment returns the deployment that a user means without naming one: the serving
// deployment, or else the newest that has instances, or else the newest. ref must name an app and
// a workspace.
func (tx *Tx) DefaultDeployment(ref *apppb.Ref) *deploymentpb.Deployment {
	if serving := tx.ServingDeployment(ref); serving != nil {
		return serving
	}
	list := tx.Deployments(ref, false, 0)
	for _, d := range list {
		if len(tx.Instances(nil, d.GetId(), false)) > 0 {
			return d
		}
	}
	if len(list) > 0 {
		return list[0]
	}
	return nil
}
