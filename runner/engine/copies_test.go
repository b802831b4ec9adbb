package engine

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestFailedElsewhereSparesTasksThatMayRun(t *testing.T) {
	task := func(node string, desired, state swarm.TaskState) swarm.Task {
		return swarm.Task{NodeID: node, DesiredState: desired, Status: swarm.TaskStatus{State: state}}
	}
	stopped := task("old", swarm.TaskStateShutdown, swarm.TaskStateComplete)
	rejected := task("old", swarm.TaskStateReady, swarm.TaskStateRejected)
	for name, c := range map[string]struct {
		replicas uint64
		tasks    []swarm.Task
		want     bool
	}{
		"rejected by the old writer": {1, []swarm.Task{stopped, rejected}, true},
		"rejected by the new writer": {1, []swarm.Task{task("new", swarm.TaskStateReady, swarm.TaskStateRejected)}, false},
		"prepared on the old writer": {1, []swarm.Task{task("old", swarm.TaskStateReady, swarm.TaskStateReady)}, false},
		"one runs":                   {1, []swarm.Task{rejected, task("new", swarm.TaskStateRunning, swarm.TaskStateRunning)}, false},
		"one has completed":          {2, []swarm.Task{stopped, rejected}, false},
		"stopped":                    {0, []swarm.Task{stopped}, false},
	} {
		s := &Service{}
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &c.replicas}
		if got := FailedElsewhere(s, c.tasks, "new"); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
