package membership

import (
	"cmp"
	"context"
	"time"

	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/backoff"
)

// Pauses between attempts of a drained node to transfer leadership.
const (
	transferRetryMin = time.Second
	transferRetryMax = 15 * time.Second
)

// Leadership transfers leadership on request, whichever node leads, and away from a
// drained node.
type Leadership struct{ cfg *Config }

// Transfer makes the voter with the id in to the leader, or the best other voter if to is empty. It returns
// the nodes that led before and lead now, which are the same if the voter leads already. It fails with
// Conflict if that voter, or every other voter, cannot lead.
func (l *Leadership) Transfer(ctx context.Context, to string) (former, leader string, err error) {
	asked := "" // the leader that was last asked to transfer leadership
	err = l.cfg.Consensus.CallLeader(ctx, consensus.ApplyLimit, func(ctx context.Context) error {
		leader = l.cfg.Consensus.LeaderID()
		former = cmp.Or(former, leader)
		movedAway := to == "" && asked != "" && leader != asked
		if leader != "" && (leader == to || movedAway) {
			return nil
		}
		if err := l.try(ctx, to); err != nil && !errs.Is(err, errs.OutcomeUnknown) {
			return err
		}
		asked = leader
		return errs.New(errs.Unavailable, "leadership was transferred, but no new leader is known yet")
	})
	return former, leader, err
}

// try makes one attempt, here or through the leader.
func (l *Leadership) try(ctx context.Context, to string) error {
	if l.cfg.Consensus.Leading() != nil {
		return l.TransferAsLeader(to)
	}
	return l.cfg.Consensus.TryLeader(ctx, func(leads context.Context, leader nodepb.NodeServiceClient) error {
		_, err := leader.TransferLeader(leads, &nodepb.TransferLeaderRequest{To: to})
		if err != nil && !errs.Answered(err) {
			return errs.New(errs.OutcomeUnknown, "the leader did not answer: %w", errs.FromStatus(err))
		}
		return errs.FromStatus(err)
	})
}

// TransferAsLeader transfers leadership from this node. If it does not lead, the error
// is Unavailable.
func (l *Leadership) TransferAsLeader(to string) error {
	if l.cfg.Consensus.Leading() == nil {
		return errs.New(errs.Unavailable, "this node does not lead")
	}
	var err error
	if to == "" {
		err = l.cfg.Consensus.TransferLeadership()
	} else {
		err = l.cfg.Consensus.TransferLeadershipTo(to)
	}
	if err != nil && !errs.Is(err, errs.Conflict) {
		return errs.New(errs.Unavailable, "%w", err)
	}
	if err == nil && l.cfg.Consensus.Leading() != nil {
		return errs.New(errs.Conflict, "node %s is the only voter", l.cfg.Self.GetName())
	}
	return err
}

// leaveWhileDrained is a leader task that transfers leadership while this node is drained. So a drained node
// leads only if no other node can.
func (l *Leadership) leaveWhileDrained(ctx context.Context) error {
	pause := backoff.New(transferRetryMin, transferRetryMax)
	for {
		changes := state.NewWatchSet()
		if l.cfg.Store.Read().Watch(changes).Node(l.cfg.Self.GetId()).GetDrainedAt() == nil {
			if changes.Wait(ctx) != nil {
				return nil
			}
			continue
		}
		if err := l.cfg.Consensus.TransferLeadership(); err != nil && ctx.Err() == nil {
			l.cfg.Logger.Warn("this node is drained, but still leads", "error", err)
		}
		if pause.Wait(ctx) != nil {
			return nil
		}
	}
}
