package state

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// MaxRestartGrants bounds the restart grants of one command, so that no entry takes
// long to apply.
const MaxRestartGrants = 1000

func instanceTable() *table[*deploymentpb.Instance] {
	return &table[*deploymentpb.Instance]{
		name: "instances",
		id:   func(k key, i *deploymentpb.Instance) key { return k.str(i.GetId()) },
		indexes: []index[*deploymentpb.Instance]{
			{name: "app", key: func(k key, i *deploymentpb.Instance) key { return k.ref(i.GetApp()) }},
			{name: "deployment", key: func(k key, i *deploymentpb.Instance) key { return k.str(i.GetDeploymentId()) }},
			{name: "node", key: func(k key, i *deploymentpb.Instance) key { return k.str(i.GetNodeId()) }},
			{name: "away", key: instanceAway},
			{name: "wanted", key: restartWanted},
			{name: "granted", key: restartGranted},
		},
	}
}

// instanceAway indexes the instances that are not attached, by the time of their last change of state.
func instanceAway(k key, i *deploymentpb.Instance) key {
	if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
		return nil
	}
	return k.time(i.GetChangedAt())
}

// restartWanted indexes the attached instances that want to restart, by their deployment and
// the configuration that they want.
func restartWanted(k key, i *deploymentpb.Instance) key {
	if i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED || len(i.GetRestartWanted()) == 0 {
		return nil
	}
	return k.str(i.GetDeploymentId()).str(string(i.GetRestartWanted()))
}

// restartGranted indexes the instances that have an unused restart grant, by their home node.
func restartGranted(k key, i *deploymentpb.Instance) key {
	if restartWanted(k, i) == nil || !i.RestartDue() {
		return nil
	}
	if !bytes.Equal(i.GetRestartGrant().GetConfig(), i.GetRestartWanted()) {
		return nil
	}
	return k.str(i.GetNodeId())
}

// RestartTried returns the configuration that an instance's newest restart grant was for.
// If the instance has used the grant, it returns the configuration that the instance restarted with.
func RestartTried(i *deploymentpb.Instance) []byte {
	if i.GetRestartGrant() != nil && !i.RestartDue() && len(i.GetChildConfig()) > 0 {
		return i.GetChildConfig()
	}
	return i.GetRestartGrant().GetConfig()
}

// Instance returns a running copy of a deployment, or one that once ran.
func (tx *Tx) Instance(id string) *deploymentpb.Instance {
	return tx.tables.instances.get(tx, key{}.str(id))
}

// Instances lists instances by app and then newest deployment first. It includes instances
// that have exited only if ended is set. An empty deployment id matches all deployments.
func (tx *Tx) Instances(ref *apppb.Ref, deploymentID string, ended bool) []*deploymentpb.Instance {
	var rows iter.Seq[*deploymentpb.Instance]
	if deploymentID != "" {
		rows = tx.tables.instances.ascend(tx, "deployment", key{}.str(deploymentID))
	} else {
		rows = tx.tables.instances.ascend(tx, "app", refPrefix(ref))
	}
	list := first(rows, 0, func(i *deploymentpb.Instance) bool {
		gone := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED
		return matches(ref, i.GetApp()) && (ended || !gone)
	})
	slices.SortFunc(list, byAppThenNewest)
	return list
}

func byAppThenNewest(a, b *deploymentpb.Instance) int {
	return cmp.Or(
		strings.Compare(string(key{}.ref(a.GetApp())), string(key{}.ref(b.GetApp()))),
		cmp.Compare(b.GetDeploymentSequence(), a.GetDeploymentSequence()),
		strings.Compare(a.GetId(), b.GetId()),
	)
}

// InstancesOfNode lists the instances whose home is or last was the node.
func (tx *Tx) InstancesOfNode(nodeID string) []*deploymentpb.Instance {
	return slices.Collect(tx.tables.instances.ascend(tx, "node", key{}.str(nodeID)))
}

// InstancesOfDeployment lists all instances of a deployment, by id.
func (tx *Tx) InstancesOfDeployment(id string) []*deploymentpb.Instance {
	return slices.Collect(tx.tables.instances.ascend(tx, "deployment", key{}.str(id)))
}

// AttachedInstances returns the attached instances of a deployment, or nothing if the ID is empty.
func (tx *Tx) AttachedInstances(id string) []*deploymentpb.Instance {
	if id == "" {
		return nil
	}
	return slices.DeleteFunc(tx.InstancesOfDeployment(id), func(i *deploymentpb.Instance) bool {
		return i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	})
}

// DeploymentsWantingRestarts lists the ids of the deployments that have attached
// instances which want to restart for a newer configuration. While the list is
// empty, other changes of instances do not wake a watcher.
func (tx *Tx) DeploymentsWantingRestarts() []string {
	var ids []string
	for i := range tx.tables.instances.ascend(tx, "wanted", nil) {
		if len(ids) == 0 || ids[len(ids)-1] != i.GetDeploymentId() {
			ids = append(ids, i.GetDeploymentId())
		}
	}
	return ids
}

// InstancesToRestart lists the instances attached to the node that have an unused
// restart grant.
func (tx *Tx) InstancesToRestart(nodeID string) []*deploymentpb.Instance {
	return slices.Collect(tx.tables.instances.ascend(tx, "granted", key{}.str(nodeID)))
}

// InstancesAwayBefore lists at most limit instances that have not been
// attached since before the time, oldest first. It leaves out an instance that was granted a
// restart for a configuration which other instances of its deployment still wait for, because their
// restarts depend on whether that instance comes back. An instance that was asked to end is always listed.
func (tx *Tx) InstancesAwayBefore(t time.Time, limit int) []*deploymentpb.Instance {
	end := string(key{}.instant(t))
	var list []*deploymentpb.Instance
	for i := range tx.tables.instances.ascend(tx, "away", nil) {
		if len(list) >= limit || string(instanceAway(nil, i)) >= end {
			break
		}
		if i.GetRestartGrant() == nil || i.GetAskedToEnd() || !tx.restartsWanted(i.GetDeploymentId(), RestartTried(i)) {
			list = append(list, i)
		}
	}
	return list
}

// restartsWanted reports whether attached instances of the deployment want to restart
// for the configuration.
func (tx *Tx) restartsWanted(deploymentID string, config []byte) bool {
	for range tx.tables.instances.ascend(tx, "wanted", key{}.str(deploymentID).str(string(config))) {
		return true
	}
	return false
}
