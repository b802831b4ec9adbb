package engine

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"waypoint/runner/plugin"
)

// TestAContainerThatRunsAgainHasNoExitCode has the states of a crash loop: the engine sets the code to 0 at each start.
func TestAContainerThatRunsAgainHasNoExitCode(t *testing.T) {
	now := time.Now()
	for _, test := range []struct {
		status container.ContainerState
		code   int
		age    time.Duration
		want   plugin.InstanceStatus
	}{
		{container.StateRunning, 0, time.Second, plugin.InstanceStatus{State: plugin.InstanceStarting}},
		{container.StateRunning, 0, time.Minute, plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: "ended 3 times", Exits: 3, Recovered: true}},
		{container.StateRestarting, 1, time.Second, plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: "ended 3 times, the last time with exit code 1", Exits: 3}},
	} {
		state := &container.State{Status: test.status, ExitCode: test.code, StartedAt: now.Add(-test.age).Format(time.RFC3339Nano)}
		if got := ContainerStatus(container.InspectResponse{RestartCount: maxExits, State: state}, now); got != test.want {
			t.Errorf("%s for %s: %+v, want %+v", test.status, test.age, got, test.want)
		}
	}
}
