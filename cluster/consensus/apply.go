package consensus

import (
	"cmp"
	"context"
	"time"

	"waypoint/api/commandpb"
	"waypoint/errs"
)

const (
	// ApplyLimit limits a write with all its attempts. It is longer than any election.
	ApplyLimit = 30 * time.Second
	// appliedLimit bounds the wait for this node to apply a committed entry.
	appliedLimit = time.Second
)

// Apply has a command carried out, whichever node leads, and returns its result
// with the index set. A refusal by the state machine is returned as an error of its
// kind, beside the result. Apply tries again until ctx ends or for 30 s. All attempts have the
// same request id, so the command takes effect at most once. If they all fail, the error is OutcomeUnknown
// if the command may have been carried out, and of another kind if it was not. Before it
// returns, it waits up to 1 s until this node has applied the command.
func (c *Consensus) Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	var result *commandpb.Result
	var final error // an unknown outcome that ends the attempts
	err := c.CallLeader(ctx, ApplyLimit, func(ctx context.Context) (err error) {
		result, err = c.propose(ctx, cmd)
		if err != nil {
			c.Replica.Stats.Rejected.Add(1)
		}
		if cmd.GetRequestId() == "" && errs.Is(err, errs.OutcomeUnknown) {
			// Without a request id, another attempt could apply the command twice.
			final = err
			return nil
		}
		return err
	})
	if err != nil || final != nil {
		return nil, cmp.Or(err, final)
	}
	c.WaitApplied(ctx, result.GetIndex())
	return result, errs.FromProto(result.GetError())
}

// Noop returns a command that changes nothing. Once it is applied on a node, so is everything before it in the log.
func Noop() *commandpb.Command {
	return &commandpb.Command{Kind: &commandpb.Command_Noop{Noop: &commandpb.Noop{}}}
}

// propose makes one attempt, here or through the leader.
func (c *Consensus) propose(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	p, err := newProposal(cmd)
	if err != nil {
		return nil, err
	}
	select {
	case <-c.forwarder.queue.closed:
		return nil, errShutdown
	default:
	}
	if c.leadership.awaitLeadership(ctx) != nil {
		return c.proposer.queue.submit(ctx, p)
	}
	if leader := c.LeaderID(); leader == "" || leader == c.Replica.id {
		return nil, errNoLeader
	}
	return c.forwarder.queue.submit(ctx, p)
}

// WaitApplied waits up to 1 s until this node has applied the index, so that
// the caller can read its own change here. If that takes longer the change is made
// all the same, and the index that the caller gets protects its next read.
func (c *Consensus) WaitApplied(ctx context.Context, index uint64) {
	epoch, applied := c.Replica.store.Index()
	if applied >= index {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, appliedLimit)
	defer cancel()
	_ = c.Replica.store.WaitIndex(ctx, epoch, index)
}

// ApplyBatch carries out commands that the node from has forwarded. It answers
// each, in order; a result without an index means that the command was not, or not
// certainly, carried out. If this node does not lead, nothing is done and the error
// is Unavailable.
func (c *Consensus) ApplyBatch(
	ctx context.Context, from string, cmds []*commandpb.Command,
) ([]*commandpb.Result, error) {
	if c.leadership.awaitLeadership(ctx) == nil {
		return nil, errs.New(errs.Unavailable, "this node does not lead")
	}
	proposals := make([]*proposal, len(cmds))
	results := make([]*commandpb.Result, len(cmds))
	for i, cmd := range cmds {
		p, err := newProposal(cmd)
		if err == nil && cmd.GetTerm() != 0 {
			err = errs.New(errs.Invalid, "a leader's command cannot be forwarded")
		}
		if err == nil {
			p.from = from
			err = c.proposer.queue.put(ctx, p)
		}
		if err != nil {
			results[i] = &commandpb.Result{Error: errs.ToProto(err)}
			continue
		}
		proposals[i] = p
	}
	for i, p := range proposals {
		if p == nil {
			continue
		}
		result, err := c.proposer.queue.wait(ctx, p)
		if err != nil {
			result = &commandpb.Result{Error: errs.ToProto(err)}
		}
		results[i] = result
	}
	return results, nil
}
