package edge

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/internal/ids"
)

func TestInstanceOnADrainedMachineServesUntilItsReplacementIsReady(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d", nil)
	c.release("d")
	start := func(id, machine string, phase deploymentpb.Phase) {
		c.start(id, "d", says(id))
		c.attach(&deploymentpb.Instance{Id: id, DeploymentId: "d", ChildPid: 1, Machine: machine, Phase: phase})
	}
	wantOnly := func(want string) {
		t.Helper()
		for range 10 {
			if status, body := c.get("http://web.localhost/"); body != want {
				t.Fatalf("the answer is %d %q, want %q", status, body, want)
			}
		}
	}
	start("old", "b", deploymentpb.Phase_PHASE_READY)
	c.Machine("b", "192.0.2.2")
	c.Do(&commandpb.Command_MachineDrain{MachineDrain: &commandpb.MachineDrain{Name: "b", Id: ids.New(), Reason: machinepb.Drain_REASON_MANUAL}})
	start("new", "a", deploymentpb.Phase_PHASE_STARTING)
	wantOnly("old")
	start("new", "a", deploymentpb.Phase_PHASE_READY)
	wantOnly("new")
	c.detach("new")
	wantOnly("old")
}
