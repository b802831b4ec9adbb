package cluster

import (
	"context"

	"waypoint/api/clusterpb"
	"waypoint/errs"
)

// Leadership transfers leadership, whichever node leads.
type Leadership interface {
	// Transfer makes a voter leader, the best other one if to is empty, and returns the
	// nodes that led before and lead now. It fails with KIND_CONFLICT if no suitable node
	// can lead.
	Transfer(ctx context.Context, to string) (former, leader string, err error)
}

// TransferLeader makes another node the leader. If the node leads already, nothing
// happens.
func (s *Service) TransferLeader(
	ctx context.Context, req *clusterpb.TransferLeaderRequest,
) (*clusterpb.TransferLeaderResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	to := ""
	if req.GetNode() != "" {
		node, err := findNode(tx, req.GetNode())
		if err != nil {
			return nil, err
		}
		if node.GetDrainedAt() != nil {
			return nil, errs.New(errs.Conflict,
				"node %s is drained and would not keep leadership: "+
					"choose another node, or cancel that with \"waypoint operator upgrade drain -cancel %[1]s\"",
				node.GetName())
		}
		to = node.GetId()
	}
	former, leader, err := s.cfg.Leadership.Transfer(ctx, to)
	if err != nil {
		return nil, err
	}
	return &clusterpb.TransferLeaderResponse{Leader: tx.Node(leader), Former: tx.Node(former)}, nil
}
