package engine

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestServiceThatHasDoneItsWorkIsOver(t *testing.T) {
	const complete, failed = swarm.TaskStateComplete, swarm.TaskStateFailed
	for _, c := range []struct {
		lifetime string
		slots    [2]swarm.TaskState
		want     bool
	}{
		{"", [2]swarm.TaskState{complete, complete}, false},
		{"may_exit", [2]swarm.TaskState{complete, complete}, true},
		{"may_exit", [2]swarm.TaskState{complete, failed}, false},
		{"task", [2]swarm.TaskState{failed, failed}, true},
	} {
		replicas := uint64(len(c.slots))
		s := &Service{}
		s.Spec.Labels = map[string]string{LabelLifetime: c.lifetime}
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
		var tasks []swarm.Task
		for slot, state := range c.slots {
			tasks = append(tasks, swarm.Task{Slot: slot + 1, Status: swarm.TaskStatus{State: state}})
		}
		if IsOver(s, tasks) != c.want {
			t.Errorf("wrong result for %+v", c)
		}
	}
}
