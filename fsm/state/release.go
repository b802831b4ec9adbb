package state

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

func releaseTable() *table[*deploymentpb.Release] {
	return historyTable[*deploymentpb.Release]("releases")
}

type releaseQueries struct{ *reader }

// Release returns a release.
func (q releaseQueries) Release(id string) *deploymentpb.Release {
	return q.tables.releases.get(q.reader, key{}.str(id))
}

// Releases lists at most limit releases, newest first; limit 0 is no limit.
func (q releaseQueries) Releases(ref *apppb.Ref, limit int) []*deploymentpb.Release {
	return first(newest(q.tables.releases, q.reader, ref), limit, all)
}

// ReleasesOf lists the releases that a job's attempt made.
func (q releaseQueries) ReleasesOf(fence *deploymentpb.Fence) []*deploymentpb.Release {
	return first(q.tables.releases.ascend(q.reader, "fence", key{}.fence(fence)), 0, all)
}

// CurrentRelease returns the newest release that succeeded: the one that the
// app's workspace points at.
func (q releaseQueries) CurrentRelease(ref *apppb.Ref) *deploymentpb.Release {
	for r := range newest(q.tables.releases, q.reader, ref) {
		if r.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
			return r
		}
	}
	return nil
}

// ServingDeployment returns the deployment that the app's URLs lead to: that of the
// current release. It is nil if there is none or it was destroyed.
func (q releaseQueries) ServingDeployment(ref *apppb.Ref) *deploymentpb.Deployment {
	d := deploymentQueries(q).Deployment(q.CurrentRelease(ref).GetDeploymentId())
	if d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
		return nil
	}
	return d
}

// DefaultDeployment returns the deployment that is meant where none is named: the one
// that serves, else the newest that has instances, else the newest. ref names an app and
// a workspace.
func (q releaseQueries) DefaultDeployment(ref *apppb.Ref) *deploymentpb.Deployment {
	if serving := q.ServingDeployment(ref); serving != nil {
		return serving
	}
	list := deploymentQueries(q).Deployments(ref, false, 0)
	for _, d := range list {
		if len(instanceQueries(q).Instances(nil, d.GetId(), false)) > 0 {
			return d
		}
	}
	if len(list) > 0 {
		return list[0]
	}
	return nil
}
