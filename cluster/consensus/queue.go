package consensus

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/errs"
)

const (
	// maxEntry is the largest size of a log entry in bytes. Larger entries would delay heartbeats and
	// every entry behind them.
	maxEntry = 512 << 10
	// MaxCommand is the size in bytes of the largest command that is accepted.
	MaxCommand = maxEntry - 4<<10
	// maxQueued bounds the commands that wait for an entry or a message.
	maxQueued = 1024
)

// proposal is a command waiting to be committed, with a place for its result. A
// result without an index does not come from the state machine: its error is
// Unavailable if the command did not get there, or OutcomeUnknown if it may have.
type proposal struct {
	cmd  *commandpb.Command
	size int
	from string                 // ID of the node that waits for the result; empty for this node
	done chan *commandpb.Result // one slot
}

func newProposal(cmd *commandpb.Command) (*proposal, error) {
	size := proto.Size(cmd)
	if size > MaxCommand {
		return nil, errs.New(errs.Exhausted, "the change is too large: %d bytes, at most %d", size, MaxCommand)
	}
	return &proposal{cmd: cmd, size: size, done: make(chan *commandpb.Result, 1)}, nil
}

func (p *proposal) fail(err error) {
	p.done <- &commandpb.Result{Error: errs.ToProto(err)}
}

// queue holds proposals until they are sent together.
type queue struct {
	waiting chan *proposal
	closed  chan struct{} // closed when no more batches are taken
	next    *proposal     // a proposal that did not fit into the last batch, and begins the next
}

func newQueue() *queue {
	return &queue{waiting: make(chan *proposal, maxQueued), closed: make(chan struct{})}
}

// submit queues one command and waits for its result. An error means that the state machine has not applied the
// command. If the command may still be applied later, the error is of kind OutcomeUnknown.
func (q *queue) submit(ctx context.Context, p *proposal) (*commandpb.Result, error) {
	if err := q.put(ctx, p); err != nil {
		return nil, err
	}
	result, err := q.wait(ctx, p)
	if err == nil && result.GetIndex() == 0 {
		return nil, errs.FromProto(result.GetError())
	}
	return result, err
}

// put adds a proposal; if it fails, the proposal was not added.
func (q *queue) put(ctx context.Context, p *proposal) error {
	select {
	case q.waiting <- p:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("queue a command: %w", ctx.Err())
	case <-q.closed:
		return errShutdown
	}
}

// wait returns the result of a proposal that was put.
func (q *queue) wait(ctx context.Context, p *proposal) (*commandpb.Result, error) {
	select {
	case result := <-p.done:
		return result, nil
	case <-ctx.Done():
		return nil, errs.New(errs.OutcomeUnknown, "wait for a command: %w", ctx.Err())
	case <-q.closed:
		// The last results may have been sent just before.
		select {
		case result := <-p.done:
			return result, nil
		default:
			return nil, errs.New(errs.OutcomeUnknown, "this node is shutting down; the change may have been made")
		}
	}
}

// batch returns the proposals that wait, within the limits. It blocks until there is at least
// one, and returns nil when ctx ends.
func (q *queue) batch(ctx context.Context, maxCount, maxBytes int) []*proposal {
	first := q.next
	q.next = nil
	if first == nil {
		select {
		case first = <-q.waiting:
		case <-ctx.Done():
			return nil
		}
	}
	batch := []*proposal{first}
	bytes := first.size
	for len(batch) < maxCount {
		select {
		case p := <-q.waiting:
			if bytes+p.size > maxBytes {
				q.next = p
				return batch
			}
			batch = append(batch, p)
			bytes += p.size
		default:
			return batch
		}
	}
	return batch
}
