package cluster

import (
	"context"

	"waypoint/api/clusterpb"
)

// Clock is the cluster's time, whichever node leads.
type Clock interface {
	// AcceptClock sets the cluster's time to that of most clocks if it does not follow
	// them. It returns the cluster's time and the clocks' time as they were before.
	AcceptClock(ctx context.Context, req *clusterpb.AcceptClockRequest) (*clusterpb.AcceptClockResponse, error)
}

// AcceptClock accepts a large step of the clocks.
func (s *Service) AcceptClock(
	ctx context.Context, req *clusterpb.AcceptClockRequest,
) (*clusterpb.AcceptClockResponse, error) {
	return s.cfg.Clock.AcceptClock(ctx, req)
}
