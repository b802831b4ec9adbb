package membership

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/errs"
)

// Removal ends memberships on request.
type Removal struct {
	cfg      *Config
	requests chan *removeRequest // to the leader task
}

// removeRequest is a removal on its way to the leader task, with a place for the
// answer.
type removeRequest struct {
	*nodepb.RemoveNodeRequest
	index uint64
	err   error
	done  chan struct{} // closed when index and err are set
}

// RemoveNode takes a node's vote away and ends its membership, whichever node leads,
// and returns the index of the command. If too few of the remaining voters answer, it
// is a Conflict unless force is set. The leader can be removed too: it transfers
// leadership first. Repeating a request with the same request id does no harm.
func (r *Removal) RemoveNode(ctx context.Context, req *nodepb.RemoveNodeRequest) (uint64, error) {
	var index uint64
	var conflict error
	err := r.cfg.Consensus.CallLeader(ctx, consensus.ApplyLimit, func(ctx context.Context) (err error) {
		index, err = r.try(ctx, req)
		if errs.Is(err, errs.Conflict) {
			// The node still votes, so no earlier attempt has removed it.
			conflict = err
			return nil
		}
		return err
	})
	if err != nil || conflict != nil {
		return 0, cmp.Or(err, conflict)
	}
	r.cfg.Consensus.WaitApplied(ctx, index)
	return index, nil
}

// try makes one attempt, here or through the leader.
func (r *Removal) try(ctx context.Context, req *nodepb.RemoveNodeRequest) (index uint64, err error) {
	if r.cfg.Consensus.Leading() != nil {
		return r.RemoveAsLeader(ctx, req)
	}
	err = r.cfg.Consensus.TryLeader(ctx, func(leads context.Context, leader nodepb.NodeServiceClient) error {
		if req.GetNodeId() == r.cfg.Self.GetId() {
			// The leader sends no heartbeats to a node that it removes, so this node seems to have lost its leader
			// before the answer comes. This seeming loss must not cancel the call.
			leads = ctx
		}
		resp, err := leader.RemoveNode(leads, req)
		if err != nil && !errs.Answered(err) {
			return errs.New(errs.OutcomeUnknown, "the leader did not answer: %w", errs.FromStatus(err))
		}
		index = resp.GetIndex()
		return errs.FromStatus(err)
	})
	return index, err
}

// RemoveAsLeader does what RemoveNode promises, on the leader only. On other nodes the
// error is Unavailable. It is also Unavailable on a leader that was asked to remove itself, after that
// leader has transferred leadership.
func (r *Removal) RemoveAsLeader(ctx context.Context, req *nodepb.RemoveNodeRequest) (uint64, error) {
	term := r.cfg.Consensus.Leading()
	if term == nil {
		return 0, errs.New(errs.Unavailable, "this node does not lead")
	}
	if req.GetNodeId() == r.cfg.Self.GetId() {
		return 0, r.transferLeadership(ctx, req)
	}
	request := &removeRequest{RemoveNodeRequest: req, done: make(chan struct{})}
	select {
	case r.requests <- request:
	case <-term.Done():
		return 0, errs.New(errs.Unavailable, "this node does not lead any more")
	case <-ctx.Done():
		return 0, errs.New(errs.Unavailable, "remove node %s: %w", req.GetNodeId(), ctx.Err())
	}
	select {
	case <-request.done:
		return request.index, request.err
	case <-ctx.Done():
		return 0, errs.New(errs.OutcomeUnknown, "remove node %s: %w", req.GetNodeId(), ctx.Err())
	}
}

// transferLeadership makes another node the leader, so that it can remove this node.
func (r *Removal) transferLeadership(ctx context.Context, req *nodepb.RemoveNodeRequest) error {
	if err := r.check(ctx, req); err != nil {
		return err
	}
	if err := r.cfg.Consensus.TransferLeadership(); err != nil {
		return errs.New(errs.Unavailable, "the leader cannot be removed: %w", err)
	}
	return errs.New(errs.Unavailable, "this node was the leader and has transferred leadership")
}

// check refuses a removal that would leave no quorum. On a new leader, which has not been in
// contact with all voters yet, the refusal is temporary.
func (r *Removal) check(ctx context.Context, req *nodepb.RemoveNodeRequest) error {
	replica := r.cfg.Consensus.Replica
	servers := serversByID(replica)
	s, configured := servers[req.GetNodeId()]
	if !configured || s.Suffrage != raft.Voter {
		return nil
	}
	now := time.Now()
	voters, up := votersWithout(s, servers, r.cfg.askVoters(ctx, req.GetNodeId()))
	need := consensus.Majority(voters)
	term := r.cfg.Consensus.Leading()
	switch {
	case term == nil:
		return errs.New(errs.Unavailable, "this node does not lead any more")
	case voters == 0 && len(servers) > 1 && r.cfg.Store.Read().AvoidsTwoVoters():
		return errs.New(errs.Conflict, "node %s is the only voter: "+
			`hand its vote over with "waypoint operator upgrade drain %[1]s" first`, req.GetNodeId())
	case voters == 0:
		return errs.New(errs.Conflict, "node %s is the only voter: add another node first", req.GetNodeId())
	case up >= need || req.GetForce():
		return nil
	case now.Sub(term.Since()) < replica.ContactWindow():
		return errs.New(errs.Unavailable, "this node has just become leader")
	default:
		return errs.New(errs.Conflict, "removing node %s would leave no quorum (%d of %d voters up, %d needed): "+
			"start the others first, or use -force, after which the cluster may be unavailable until they are up",
			req.GetNodeId(), up, voters, need)
	}
}
