package state

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

func deploymentTable() *table[*deploymentpb.Deployment] {
	return historyTable[*deploymentpb.Deployment]("deployments")
}

type deploymentQueries struct{ *reader }

// Deployment returns a deployment, destroyed or not.
func (q deploymentQueries) Deployment(id string) *deploymentpb.Deployment {
	return q.tables.deployments.get(q.reader, key{}.str(id))
}

// DeploymentNumbered returns the deployment of an app in a workspace with that number.
func (q deploymentQueries) DeploymentNumbered(ref *apppb.Ref, sequence uint64) *deploymentpb.Deployment {
	for d := range q.tables.deployments.ascend(q.reader, "app", key{}.ref(ref).num(sequence)) {
		return d
	}
	return nil
}

// Deployments lists at most limit deployments, newest first, those that are
// destroyed only if asked for; limit 0 is no limit.
func (q deploymentQueries) Deployments(ref *apppb.Ref, destroyed bool, limit int) []*deploymentpb.Deployment {
	return first(newest(q.tables.deployments, q.reader, ref), limit, func(d *deploymentpb.Deployment) bool {
		return destroyed || d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED
	})
}

// AppDeployments is Deployments without those of databases.
func (q deploymentQueries) AppDeployments(ref *apppb.Ref, destroyed bool, limit int) []*deploymentpb.Deployment {
	return first(newest(q.tables.deployments, q.reader, ref), limit, func(d *deploymentpb.Deployment) bool {
		return !d.GetDatabase() && (destroyed || d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED)
	})
}

// DestroyedDeployments lists at most limit destroyed deployments, newest first.
func (q deploymentQueries) DestroyedDeployments(ref *apppb.Ref, limit int) []*deploymentpb.Deployment {
	return first(newest(q.tables.deployments, q.reader, ref), limit, func(d *deploymentpb.Deployment) bool {
		return d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED
	})
}

// DeploymentsOf lists the deployments that a job's attempt made.
func (q deploymentQueries) DeploymentsOf(fence *deploymentpb.Fence) []*deploymentpb.Deployment {
	return first(q.tables.deployments.ascend(q.reader, "fence", key{}.fence(fence)), 0, all)
}
