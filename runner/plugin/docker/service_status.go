package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

func (s service) status(ctx context.Context) ([]plugin.InstanceStatus, error) {
	tasks, err := s.Tasks(ctx)
	if err != nil {
		return nil, err
	}
	slots := map[int][]swarm.Task{}
	for _, t := range tasks {
		if t.DesiredState != swarm.TaskStateRemove {
			slots[t.Slot] = append(slots[t.Slot], t)
		}
	}
	var all []plugin.InstanceStatus
	for _, slot := range slices.Sorted(maps.Keys(slots)) {
		status, last := engine.SlotStatus(slots[slot], time.Now())
		status.Name = fmt.Sprintf("%s.%d", s.Spec.Name, slot)
		if strings.HasPrefix(status.Reason, "ended ") {
			status.Reason = onMachine(status.Reason, failedOn(ctx, s.Service, slots[slot]))
		}
		if status.State == plugin.InstanceFailed {
			status.Output = s.Engine.TaskTail(ctx, last, lastLines)
		}
		all = append(all, status)
	}
	return all, nil
}
