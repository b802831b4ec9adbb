package state

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

func deploymentTable() *table[*deploymentpb.Deployment] {
	t := historyTable[*deploymentpb.Deployment]("deployments")
	t.indexes = append(t.indexes, index[*deploymentpb.Deployment]{name: "backends", key: withBackends}, portsIndex())
	t.indexes = append(t.indexes, index[*deploymentpb.Deployment]{name: "sleep", key: withSleep})
	return t
}

// withBackends indexes the deployments that have backends and are not destroyed, by their project and workspace.
func withBackends(k key, d *deploymentpb.Deployment) key {
	if len(d.GetBackends()) == 0 || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
		return nil
	}
	return k.str(d.GetApp().GetProject()).str(d.GetApp().GetWorkspace())
}

// DeploymentsWithBackends lists the deployments in the workspace of an app that are restarted when a backend moves.
func (tx *Tx) DeploymentsWithBackends(ref *apppb.Ref) []*deploymentpb.Deployment {
	workspace := key{}.str(ref.GetProject()).str(ref.GetWorkspace())
	return first(tx.tables.deployments.ascend(tx, "backends", workspace), 0, all)
}

// Deployment returns a deployment, destroyed or not.
func (tx *Tx) Deployment(id string) *deploymentpb.Deployment {
	return tx.tables.deployments.get(tx, key{}.str(id))
}

// DeploymentNumbered returns the deployment of an app in a workspace with that number.
func (tx *Tx) DeploymentNumbered(ref *apppb.Ref, sequence uint64) *deploymentpb.Deployment {
	for d := range tx.tables.deployments.ascend(tx, "app", key{}.ref(ref).num(sequence)) {
		return d
	}
	return nil
}

// Deployments lists at most limit deployments, newest first; limit 0 is no limit.
// It includes destroyed deployments only if destroyed is set.
func (tx *Tx) Deployments(ref *apppb.Ref, destroyed bool, limit int) []*deploymentpb.Deployment {
	return first(newest(tx.tables.deployments, tx, ref), limit, func(d *deploymentpb.Deployment) bool {
		return destroyed || d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED
	})
}

// AppDeployments is like Deployments, but leaves out the deployments of databases.
func (tx *Tx) AppDeployments(ref *apppb.Ref, destroyed bool, limit int) []*deploymentpb.Deployment {
	return first(newest(tx.tables.deployments, tx, ref), limit, func(d *deploymentpb.Deployment) bool {
		return !d.GetDatabase() && (destroyed || d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED)
	})
}

// DestroyedDeployments lists at most limit destroyed deployments, newest first.
func (tx *Tx) DestroyedDeployments(ref *apppb.Ref, limit int) []*deploymentpb.Deployment {
	return first(newest(tx.tables.deployments, tx, ref), limit, func(d *deploymentpb.Deployment) bool {
		return d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED
	})
}

// DeploymentsOf lists the deployments that a job's attempt made.
func (tx *Tx) DeploymentsOf(fence *deploymentpb.Fence) []*deploymentpb.Deployment {
	return first(tx.tables.deployments.ascend(tx, "fence", key{}.fence(fence)), 0, all)
}
