package engine

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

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

func TestAnInstanceHasFailedWhenItsRestartsAreUsedUp(t *testing.T) {
	policy := &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure, MaxAttempts: new(uint64(1))}
	task := func(desired, state swarm.TaskState) swarm.Task {
		return swarm.Task{DesiredState: desired, Status: swarm.TaskStatus{State: state}, Spec: swarm.TaskSpec{RestartPolicy: policy}}
	}
	ended, waiting := task(swarm.TaskStateShutdown, swarm.TaskStateFailed), task(swarm.TaskStateReady, swarm.TaskStateReady)
	if status, _ := SlotStatus([]swarm.Task{ended, waiting}, time.Now()); status.State != plugin.InstanceStarting {
		t.Errorf("before the last attempt, the status is %+v", status)
	}
	if status, _ := SlotStatus([]swarm.Task{ended, ended}, time.Now()); status.State != plugin.InstanceFailed {
		t.Errorf("after the last attempt, the status is %+v", status)
	}
}

func TestDatesFromAClockThatWasAheadDoNotKeepAnInstanceFromBeingReady(t *testing.T) {
	now := time.Now()
	task := func(desired, state swarm.TaskState, at time.Time) swarm.Task {
		return swarm.Task{Meta: swarm.Meta{CreatedAt: at}, DesiredState: desired, Status: swarm.TaskStatus{State: state, Timestamp: at}}
	}
	nextYear := now.AddDate(1, 0, 0)
	for name, tasks := range map[string][]swarm.Task{
		"it has started then": {task(swarm.TaskStateRunning, swarm.TaskStateRunning, nextYear)},
		"it has replaced one": {
			task(swarm.TaskStateShutdown, swarm.TaskStateFailed, nextYear),
			task(swarm.TaskStateRunning, swarm.TaskStateRunning, now.Add(-time.Minute)),
		},
	} {
		if status, _ := SlotStatus(tasks, now); status.State != plugin.InstanceReady {
			t.Errorf("%s: the status is %+v", name, status)
		}
	}
}
