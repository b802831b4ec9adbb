package exec

import (
	"context"
	"time"

	"waypoint/api/deploymentpb"
)

// wakeWait bounds how long a session waits for a sleeping app. It then begins anyway, because its user may want to find
// out why the app does not start.
const wakeWait = 30 * time.Second

// keepAwake wakes the app of an instance, and keeps it awake until ctx ends. It returns the instance's newest row.
func (s *Service) keepAwake(ctx context.Context, row *deploymentpb.Instance) *deploymentpb.Instance {
	if s.cfg.Hold == nil {
		return row
	}
	bounded, cancel := context.WithTimeout(ctx, wakeWait)
	defer cancel()
	context.AfterFunc(ctx, s.cfg.Hold(bounded, row))
	if newest := s.cfg.State.ReadLocal(ctx).Instance(row.GetId()); newest != nil {
		return newest
	}
	return row
}
