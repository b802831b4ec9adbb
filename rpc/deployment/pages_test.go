package deployment_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// Clients take answers of at most 4 MiB by default.
func TestLongListsComeInPages(t *testing.T) {
	const instances = 3000
	n := start(t)
	d := n.deployed(true, 2).GetDeployment()
	want, size := map[string]bool{}, 0
	for range instances {
		row := &deploymentpb.Instance{
			Id: ids.New(), DeploymentId: d.GetId(), App: d.GetApp(), NodeId: n.NodeID, NodeBoot: n.BootID, Generation: 1, Host: strings.Repeat("h", 2000),
		}
		n.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: row}})
		want[row.GetId()] = true
		size += proto.Size(row)
	}
	if size < 5<<20 {
		t.Fatalf("the list has only %d bytes", size)
	}
	req := &deploymentpb.ListInstancesRequest{DeploymentId: d.GetId()}
	for pages := 1; ; pages++ {
		answer, err := n.client.ListInstances(t.Context(), req)
		must.NoError(t, err)
		for _, row := range answer.GetInstances() {
			if !want[row.GetId()] {
				t.Fatalf("page %d: %s was listed before, or does not exist", pages, row.GetId())
			}
			delete(want, row.GetId())
		}
		if req.PageToken = answer.GetNextPageToken(); req.GetPageToken() == "" {
			break
		}
	}
	if len(want) > 0 {
		t.Errorf("%d instances are missing", len(want))
	}
	if apps := n.status(web); apps[0].GetConnected() != instances {
		t.Errorf("the status is %v", apps)
	}
	_, err := n.client.ListInstances(t.Context(), &deploymentpb.ListInstancesRequest{PageToken: "?"})
	rpctest.WantError(t, err, errs.Invalid, "page token")
}
