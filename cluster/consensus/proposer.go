package consensus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/errs"
)

const (
	// entryCommands bounds the commands of a log entry.
	entryCommands = 256
	// enqueueLimit bounds how long Raft may take to accept an entry.
	enqueueLimit = 5 * time.Second
)

// proposer appends commands to the leader's log. Commands that wait at the same
// time become one entry, and one entry at a time is in flight. Meanwhile commands
// gather, which pays because an entry costs every node more than a command in it.
type proposer struct {
	replica    *Replica
	leadership *leadership
	clock      *Clock
	check      func(*commandpb.Command, time.Time) error
	queue      *queue
	last       int64 // time of the newest entry, unix nanoseconds
}

func newProposer(r *Replica, l *leadership, clock *Clock, check func(*commandpb.Command, time.Time) error) *proposer {
	return &proposer{replica: r, leadership: l, clock: clock, check: check, queue: newQueue()}
}

// run appends entries until ctx ends.
func (p *proposer) run(ctx context.Context) error {
	defer close(p.queue.closed)
	for {
		batch := p.queue.batch(ctx, entryCommands, maxEntry)
		if batch == nil {
			return nil
		}
		p.propose(batch)
	}
}

// propose appends one entry and delivers its results. It refuses commands that a leader issued
// in another term, and commands that fail the state machine's check.
func (p *proposer) propose(batch []*proposal) {
	term := p.leadership.leading()
	entry := &commandpb.Entry{}
	accepted := batch[:0]
	for _, prop := range batch {
		switch {
		case term == nil:
			prop.fail(errs.New(errs.Unavailable, "this node does not lead"))
		case prop.cmd.GetTerm() != 0 && prop.cmd.GetTerm() != term.term:
			prop.fail(errs.New(errs.StaleAttempt,
				"this node led in term %d, now in %d", prop.cmd.GetTerm(), term.term))
		default:
			if err := p.check(prop.cmd, p.clock.Now()); err != nil {
				prop.fail(err)
				continue
			}
			accepted = append(accepted, prop)
			entry.Commands = append(entry.Commands, prop.cmd)
		}
	}
	if len(accepted) == 0 {
		return
	}
	p.last = max(p.last, unixNano(p.clock.Now()), unixNano(p.replica.store.Meta().Time))
	entry.Time = p.last
	data, err := proto.Marshal(entry)
	if err != nil {
		for _, prop := range accepted {
			prop.fail(errs.New(errs.Internal, "encode log entry: %w", err))
		}
		return
	}
	begun := time.Now()
	if p.deliver(accepted, p.replica.Raft.Apply(data, enqueueLimit)) {
		p.replica.Stats.Commit.Observe(time.Since(begun).Seconds())
	}
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// deliver waits for the results of an entry and returns them to the callers. It reports
// whether the entry was applied.
func (p *proposer) deliver(batch []*proposal, future raft.ApplyFuture) bool {
	results, err := outcome(future, len(batch))
	var waiting []string
	for i, prop := range batch {
		if prop.from != "" && !slices.Contains(waiting, prop.from) {
			waiting = append(waiting, prop.from)
		}
		if err != nil {
			prop.fail(err)
			continue
		}
		prop.done <- results[i]
	}
	p.pushCommit(waiting)
	return err == nil
}

// pushCommit sends the commit index to the followers, first to those that wait for
// it. The index is read between two checks of leadership: after a node has lost
// leadership, its commit index no longer belongs to the term that it led.
func (p *proposer) pushCommit(waiting []string) {
	term := p.leadership.leading()
	if term == nil {
		return
	}
	if commit := p.replica.Raft.CommitIndex(); p.leadership.leading() == term {
		p.replica.Transport.PushCommit(term.term, commit, waiting...)
	}
}

// outcome translates what Raft returns for an entry into results or an error. No other code reads Raft's futures
// of commands.
func outcome(future raft.ApplyFuture, commands int) ([]*commandpb.Result, error) {
	err := future.Error()
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader),
		errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return nil, errs.New(errs.Unavailable, "this node does not lead: %w", err)
	default:
		return nil, errs.New(errs.OutcomeUnknown, "the change may have been made: %w", err)
	}
	if err, ok := future.Response().(error); ok {
		return nil, errs.New(errs.OutcomeUnknown, "the change may have been made: %w", err)
	}
	results, ok := future.Response().([]*commandpb.Result)
	if !ok || len(results) != commands {
		return nil, errs.New(errs.Internal, "the state machine returned %T for %d commands",
			future.Response(), commands)
	}
	return results, nil
}
