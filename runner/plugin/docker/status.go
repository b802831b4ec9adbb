package docker

import (
	"context"
	"time"

	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// lastLines is how many lines of a failed instance are shown.
const lastLines = "20"

func (s containerSet) status(ctx context.Context) ([]plugin.InstanceStatus, error) {
	all := make([]plugin.InstanceStatus, len(s.list))
	for i, c := range s.list {
		found, err := s.engine.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return nil, errs.New(errs.Unavailable, "inspect container %s: %w", engine.ContainerName(c), err)
		}
		all[i] = engine.ContainerStatus(found.Container, time.Now())
		all[i].Name = engine.ContainerName(c)
		if all[i].State == plugin.InstanceFailed {
			all[i].Output = s.engine.ContainerTail(ctx, c.ID, lastLines)
		}
	}
	return all, nil
}
