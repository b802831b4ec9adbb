package deployment_test

import (
	"testing"

	"waypoint/api/deploymentpb"
	"waypoint/test/must"
)

func TestWatchSaysWhenAnAppHasChanged(t *testing.T) {
	n := start(t)
	d := n.deployed(true, 1).GetDeployment()
	watch, err := deploymentpb.NewWatchServiceClient(n.server.Dial(n.User)).Watch(t.Context(), &deploymentpb.WatchRequest{App: d.GetApp()})
	must.NoError(t, err)
	before, err := watch.Recv()
	must.NoError(t, err)
	n.deployed(true, 1)
	if after, err := watch.Recv(); err != nil || after.GetHeartbeat() || after.GetIndex() <= before.GetIndex() {
		t.Errorf("after the change it sends %v, %v; before, it sent %v", after, err, before)
	}
}
