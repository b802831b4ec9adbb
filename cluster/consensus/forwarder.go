package consensus

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
)

const (
	// messageBytes and messageCommands bound a message to the leader.
	messageBytes    = 2 << 20
	messageCommands = 128
	// messagesInflight bounds the messages that have not been answered.
	messagesInflight = 2
	// messageLimit bounds the wait for a leader that still leads but does not answer.
	messageLimit = 10 * time.Second
	// slowestLink is the rate in bytes per second at which a large message still arrives in time.
	slowestLink = 64 << 10
)

// forwarder sends a follower's commands to the leader. Commands that wait at the same
// time go in one message.
type forwarder struct {
	leader *leaderWatch
	queue  *queue
}

func newForwarder(leader *leaderWatch) *forwarder {
	return &forwarder{leader: leader, queue: newQueue()}
}

// run sends messages until ctx ends.
func (f *forwarder) run(ctx context.Context) error {
	defer close(f.queue.closed)
	var sending sync.WaitGroup
	defer sending.Wait()
	slots := make(chan struct{}, messagesInflight)
	for {
		// The slot is taken before the batch, so that commands gather while all slots are in use.
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		batch := f.queue.batch(ctx, messageCommands, messageBytes)
		if batch == nil {
			return nil
		}
		sending.Go(func() {
			f.send(ctx, batch)
			<-slots
		})
	}
}

// send sends one batch to the leader and delivers the results.
func (f *forwarder) send(ctx context.Context, batch []*proposal) {
	req := &nodepb.ApplyRequest{}
	for _, p := range batch {
		req.Commands = append(req.Commands, p.cmd)
	}

	transmission := time.Duration(proto.Size(req)/slowestLink) * time.Second
	ctx, cancel := context.WithTimeout(ctx, messageLimit+transmission)
	defer cancel()

	f.leader.replica.Stats.Forwarded.Add(uint64(len(batch)))
	var results []*commandpb.Result
	err := f.leader.call(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) error {
		resp, err := leader.Apply(ctx, req)
		results = resp.GetResults()
		return forwardError(err)
	})
	if err == nil && len(results) != len(batch) {
		err = errs.New(errs.OutcomeUnknown, "the leader returned %d results for %d commands", len(results), len(batch))
	}
	for i, p := range batch {
		if err != nil {
			p.fail(err)
			continue
		}
		p.done <- results[i]
	}
}

// forwardError returns the error of the commands in a failed message. Only an
// error from the leader itself proves that they were not applied; after a
// broken connection the outcome is unknown.
func forwardError(err error) error {
	if err == nil {
		return nil
	}
	known := errs.FromStatus(err)
	switch errs.KindOf(known) {
	case errs.Unavailable:
		if errs.Answered(err) {
			return known
		}
	case errs.Unauthenticated, errs.PermissionDenied:
		// The leader refuses this node, which may have been removed without knowing it yet. A refusal
		// of a command's caller would be in that command's result instead.
		return errs.New(errs.Unavailable, "the leader accepts nothing from this node, use another one: %w", known)
	case errs.Protocol, errs.Exhausted, errs.Invalid, errs.Unimplemented:
		return known
	}
	return errs.New(errs.OutcomeUnknown, "the leader did not answer: %w", known)
}
