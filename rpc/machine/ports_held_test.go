package machine

import (
	"slices"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/rpc/rpctest"
)

func TestAnUpdateClosesOnlyTheUDPPortsOfItsWorkspace(t *testing.T) {
	f := rpctest.New(t)
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "game", Apps: []string{"arena"}}})
	publish := func(id, workspace string, port uint32, status deploymentpb.Status) {
		app := &apppb.Ref{Project: "game", App: "arena", Workspace: workspace}
		ports := []*deploymentpb.PortSpec{{Protocol: deploymentpb.UDP, Published: port, OnMachines: true}}
		rpctest.Put(f, &deploymentpb.Deployment{Id: id, App: app, Sequence: uint64(port), Status: status, Ports: ports})
		rpctest.Put(f, &portpb.Claim{Protocol: deploymentpb.UDP, Number: port, App: app})
	}
	publish("old", "default", 5001, deploymentpb.Status_STATUS_SUCCEEDED)
	publish("heir", "staging", 5001, deploymentpb.Status_STATUS_SUCCEEDED)
	publish("current", "default", 5002, deploymentpb.Status_STATUS_SUCCEEDED)
	publish("new", "default", 5003, deploymentpb.Status_STATUS_FAILED)
	_, end := f.BeginUpdate("game", "default")
	if got := closedUDPPorts(f.Store.Read()); !slices.Equal(got, []uint32{5002, 5003}) {
		t.Errorf("during the update, %v are closed", got)
	}
	end()
	if got := closedUDPPorts(f.Store.Read()); len(got) > 0 {
		t.Errorf("after the update, %v are closed", got)
	}
}
