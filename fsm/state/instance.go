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

// instanceAway is since when an instance has not been attached.
func instanceAway(k key, i *deploymentpb.Instance) key {
	if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
		return nil
	}
	return k.time(i.GetChangedAt())
}

// restartWanted is the configuration that an attached instance wants to restart
// for.
func restartWanted(k key, i *deploymentpb.Instance) key {
	if i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED || len(i.GetRestartWanted()) == 0 {
		return nil
	}
	return k.str(i.GetDeploymentId()).str(string(i.GetRestartWanted()))
}

// restartGranted is the home node of an instance that has an unused restart grant.
func restartGranted(k key, i *deploymentpb.Instance) key {
	if restartWanted(k, i) == nil || !i.RestartDue() || !bytes.Equal(i.GetRestartGrant().GetConfig(), i.GetRestartWanted()) {
		return nil
	}
	return k.str(i.GetNodeId())
}

// RestartTried returns the configuration that an instance's newest restart grant
// was for or, if it has restarted, the one that it restarted with.
func RestartTried(i *deploymentpb.Instance) []byte {
	if i.GetRestartGrant() != nil && !i.RestartDue() && len(i.GetChildConfig()) > 0 {
		return i.GetChildConfig()
	}
	return i.GetRestartGrant().GetConfig()
}

type instanceQueries struct{ *reader }

// Instance returns a running copy of a deployment, or one that once ran.
func (q instanceQueries) Instance(id string) *deploymentpb.Instance {
	return q.tables.instances.get(q.reader, key{}.str(id))
}

// Instances lists instances by app and then newest deployment first, those
// that have exited only if ended is set. An empty deployment id matches all.
func (q instanceQueries) Instances(ref *apppb.Ref, deploymentID string, ended bool) []*deploymentpb.Instance {
	var rows iter.Seq[*deploymentpb.Instance]
	if deploymentID != "" {
		rows = q.tables.instances.ascend(q.reader, "deployment", key{}.str(deploymentID))
	} else {
		rows = q.tables.instances.ascend(q.reader, "app", refPrefix(ref))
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
func (q instanceQueries) InstancesOfNode(nodeID string) []*deploymentpb.Instance {
	return slices.Collect(q.tables.instances.ascend(q.reader, "node", key{}.str(nodeID)))
}

// InstancesOfDeployment lists all instances of a deployment, by id.
func (q instanceQueries) InstancesOfDeployment(id string) []*deploymentpb.Instance {
	return slices.Collect(q.tables.instances.ascend(q.reader, "deployment", key{}.str(id)))
}

// DeploymentsWantingRestarts lists the ids of the deployments that have attached
// instances which want to restart for a newer configuration. While there are
// none, nothing that instances do changes the answer.
func (q instanceQueries) DeploymentsWantingRestarts() []string {
	var ids []string
	for i := range q.tables.instances.ascend(q.reader, "wanted", nil) {
		if len(ids) == 0 || ids[len(ids)-1] != i.GetDeploymentId() {
			ids = append(ids, i.GetDeploymentId())
		}
	}
	return ids
}

// InstancesToRestart lists the instances attached to the node that have an unused
// restart grant.
func (q instanceQueries) InstancesToRestart(nodeID string) []*deploymentpb.Instance {
	return slices.Collect(q.tables.instances.ascend(q.reader, "granted", key{}.str(nodeID)))
}

// InstancesAwayBefore lists at most limit instances that have not been
// attached since before the time, oldest first. It leaves out those whose restart
// grant was for a configuration that others of their deployment still wait for,
// unless they were asked to end: whether they came back decides about the others.
func (q instanceQueries) InstancesAwayBefore(t time.Time, limit int) []*deploymentpb.Instance {
	end := string(key{}.instant(t))
	var list []*deploymentpb.Instance
	for i := range q.tables.instances.ascend(q.reader, "away", nil) {
		if len(list) >= limit || string(instanceAway(nil, i)) >= end {
			break
		}
		if i.GetRestartGrant() == nil || i.GetAskedToEnd() || !q.wanted(i.GetDeploymentId(), RestartTried(i)) {
			list = append(list, i)
		}
	}
	return list
}

// wanted reports whether attached instances of the deployment want to restart
// for the configuration.
func (q instanceQueries) wanted(deploymentID string, config []byte) bool {
	for range q.tables.instances.ascend(q.reader, "wanted", key{}.str(deploymentID).str(string(config))) {
		return true
	}
	return false
}
