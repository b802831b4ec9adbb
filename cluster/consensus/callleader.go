package consensus

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/backoff"
)

// Pauses between attempts while there is no leader.
const (
	retryMin = 10 * time.Millisecond
	retryMax = 100 * time.Millisecond
)

var (
	// errShutdown ends all attempts: this node accepts nothing any more.
	errShutdown = errs.New(errs.Unavailable, "this node is shutting down")
	// errNoLeader ends an attempt that found no leader to ask. CallLeader reports Consensus.noLeader instead.
	errNoLeader = errs.New(errs.Unavailable, "no leader is known")
)

// CallLeader calls fn, which asks the leader for something, until fn succeeds, for
// at most limit. It tries again when the leader was not reached or has changed
// (Unavailable, StaleAttempt, Canceled, Deadline) and when fn may have taken effect
// (OutcomeUnknown), so what fn does must be idempotent; any other error is final.
// If all attempts failed, the error is OutcomeUnknown if one of them may have taken
// effect. Otherwise it is the error of ctx if ctx has ended, or else Unavailable, with the reason.
func (c *Consensus) CallLeader(ctx context.Context, limit time.Duration, fn func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	pause := backoff.New(retryMin, retryMax)
	var unknown, refused error
	for {
		_, _, changed := c.leader.current()
		err := fn(limited)
		switch errs.KindOf(err) {
		case 0:
			return nil
		case errs.OutcomeUnknown:
			unknown = err
		case errs.Unavailable, errs.StaleAttempt:
			refused = err
		case errs.Canceled, errs.Deadline:
		default:
			// An earlier attempt may have succeeded although this one was refused.
			return cmp.Or(unknown, err)
		}
		if errors.Is(err, errShutdown) {
			return cmp.Or(unknown, err)
		}
		if !c.isLastChanceToRefuse(ctx) && waitForLeader(limited, pause, changed) == nil {
			continue
		}
		if unknown != nil {
			return unknown
		}
		if refused == nil || errors.Is(refused, errNoLeader) || c.LeaderID() == "" {
			refused = c.noLeader()
		}
		if ctx.Err() != nil {
			return errs.New(errs.KindOf(ctx.Err()), "%w: %w", ctx.Err(), refused)
		}
		return refused
	}
}

// isLastChanceToRefuse reports whether a node that has long had no leader must answer now. A client that got no answer
// before its deadline would not learn why, nor that nothing has changed.
func (c *Consensus) isLastChanceToRefuse(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < time.Second && c.leader.isLongGone()
}

// waitForLeader pauses between two attempts; a new leader ends the pause.
func waitForLeader(ctx context.Context, pause *backoff.Backoff, changed <-chan struct{}) error {
	timer := time.NewTimer(pause.Next())
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// TryLeader calls fn once with a client of the leader. The context of fn also ends
// when that node stops leading. If there is no leader, or this node is the leader, the
// error is Unavailable.
func (c *Consensus) TryLeader(ctx context.Context, fn func(context.Context, nodepb.NodeServiceClient) error) error {
	return c.leader.call(ctx, fn)
}

// noLeader returns the error for a call that needs a leader when there is none.
func (c *Consensus) noLeader() error {
	voters, up := 0, 0
	for _, s := range c.Replica.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if id := string(s.ID); id == c.Replica.id || c.leader.peers.Connected(id) {
			up++
		}
	}
	need := Majority(voters)
	switch {
	case voters == 0:
		return errs.New(errs.Unavailable,
			"this node has not been added to the cluster yet: try another node or try again")
	case voters == 1 && up == 0:
		return errs.New(errs.Unavailable, "no quorum (the only node that votes is down): start it, "+
			`or read this node's own state with -stale. If it is lost for good, see "waypoint machine recover"`)
	case up >= need:
		return errs.New(errs.Unavailable,
			"no leader at the moment (%d of %d nodes up): try again, or read this node's own state with -stale",
			up, voters)
	default:
		return errs.New(errs.Unavailable,
			"no quorum (%d of %d nodes up, %d needed): start the others, or read this node's own state with -stale",
			up, voters, need)
	}
}
