package consensus

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
)

// AcceptClock has the leader accept a large step of the clocks, whichever node leads; see Clock.AcceptAsLeader.
func (c *Consensus) AcceptClock(
	ctx context.Context, req *clusterpb.AcceptClockRequest,
) (resp *clusterpb.AcceptClockResponse, err error) {
	err = c.CallLeader(ctx, ApplyLimit, func(ctx context.Context) (err error) {
		if c.leadership.awaitLeadership(ctx) != nil {
			resp, err = c.Clock.AcceptAsLeader(ctx, req)
			return err
		}
		return c.TryLeader(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) (err error) {
			resp, err = leader.AcceptClock(ctx, req)
			return errs.FromStatus(err)
		})
	})
	return resp, err
}

// AcceptAsLeader compares the clocks of the voters with the cluster's time, and returns both.
// If the clocks are so far ahead that the cluster's time does not follow them, it then steps that
// time to theirs, unless req only asks for a check. If this node does not lead, the error is
// Unavailable.
func (c *Clock) AcceptAsLeader(
	ctx context.Context, req *clusterpb.AcceptClockRequest,
) (*clusterpb.AcceptClockResponse, error) {
	term := c.leadership.leading()
	if term == nil {
		return nil, errs.New(errs.Unavailable, "this node does not lead")
	}
	if c.compare(ctx, true) == nil {
		return nil, errs.New(errs.Unavailable, "too few nodes have answered to compare their clocks")
	}
	now := c.Now()
	c.mu.Lock()
	resp := &clusterpb.AcceptClockResponse{
		ClusterTime: timestamppb.New(now),
		Clocks:      timestamppb.New(time.Unix(0, c.base+int64(c.at))),
		Held:        c.held > 0,
	}
	step := resp.GetHeld() && !req.GetCheck()
	if step {
		c.witnessed = c.base
		c.advance(c.elapsed(), unixNano(c.replica.store.Meta().Time), true)
	}
	c.mu.Unlock()
	if !step {
		return resp, nil
	}
	// The other nodes learn the time from entries.
	_, err := term.Apply(ctx, Noop())
	return resp, err
}
