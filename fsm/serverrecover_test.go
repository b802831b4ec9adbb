package fsm_test

import (
	"testing"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

func TestRecoveryLeavesOneMemberAndBeginsANewerEpoch(t *testing.T) {
	m := newShop(t)
	m.joined("n2", "two")
	m.deployed("d1")
	m.ok(m.as("node:n2", &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: "i1", DeploymentId: "d1", NodeId: "n2", NodeBoot: "boot", Generation: 1,
	}}))
	again := &clusterpb.Node{Id: "n3", Name: "one"} // the name of a member that is removed
	m.refused(errs.Conflict, m.as("", &commandpb.Recover{Epoch: "epoch", Node: again}))
	m.refused(errs.Invalid, m.as("", &commandpb.Recover{Epoch: "later", Node: &clusterpb.Node{Id: "n3"}}))
	if tx := m.store.Read(); len(tx.Nodes()) != 2 || tx.Meta().Epoch != "epoch" {
		t.Fatal("a refused recovery has changed the members or the epoch")
	}
	before := m.store.Read().Meta().NodeVersion
	m.ok(m.as("", &commandpb.Recover{Epoch: "later", Node: again}), "n3")
	tx := m.store.Read()
	if meta := tx.Meta(); meta.Epoch != "later" || meta.ClusterID != "cluster" || meta.NodeVersion != before {
		t.Errorf("meta is %+v", meta)
	}
	if nodes := tx.Nodes(); len(nodes) != 1 || nodes[0].GetId() != "n3" || nodes[0].GetJoinedAt() == nil {
		t.Errorf("the members are %v", nodes)
	}
	if got := tx.Instance("i1").GetState(); got != deploymentpb.InstanceState_INSTANCE_STATE_LOST {
		t.Errorf("the instance of a removed node is %v", got)
	}
	if err := m.fsm.Check(&commandpb.Command{Kind: &commandpb.Command_Recover{Recover: &commandpb.Recover{}}}, m.now); !errs.Is(err, errs.PermissionDenied) {
		t.Errorf("a running cluster accepts it: %v", err)
	}
}
