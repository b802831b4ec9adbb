package volume

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/policypb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/rpc/call"
)

// openTimeout is how long the first message of a stream may take, and how long a keeper may take to accept.
const openTimeout = 15 * time.Second

type serverStream = grpc.BidiStreamingServer[volumepb.Chunk, volumepb.Chunk]

// chunks is one end of a connection.
type chunks interface {
	Send(*volumepb.Chunk) error
	Recv() (*volumepb.Chunk, error)
}

// ticket is a connection that waits for its keeper.
type ticket struct {
	tokenID  string // id of the token of the keeper's runner, or of the job that serves files
	caller   serverStream
	accepted chan struct{} // closed by Accept
	ended    chan error    // receives the result of Accept
}

// Connect connects a job with the keeper of its volume's backups, through the home node of that machine's runner.
func (s *Service) Connect(stream serverStream) error {
	ctx := stream.Context()
	open, err := firstOf(stream)
	if err != nil {
		return err
	}
	tx := s.cfg.State.ReadLocal(ctx)
	fromNode := call.From(ctx).Caller == policypb.Caller_CALLER_NODE
	if fromNode && open.GetJobId() != "" {
		return s.connectJob(stream, open.GetJobId())
	}
	if !fromNode {
		_, b, err := volumeOfJob(ctx, tx)
		if err != nil {
			return err
		}
		open = &volumepb.Chunk{Host: open.GetHost(), Repository: b.Folder()}
	}
	err = errs.New(errs.NotFound, "no runner is connected there")
	for _, r := range tx.VolumeAgents() {
		if r.GetHost() != open.GetHost() {
			continue
		}
		if r.GetNodeId() == s.cfg.NodeID {
			err = s.await(stream, r.GetId(), r.GetTokenId(), &runnerpb.Keep{Repository: open.GetRepository()})
			break
		}
		if !fromNode { // A connection is forwarded at most once.
			err = s.forward(stream, r.GetNodeId(), open)
			break
		}
	}
	return withoutBlame(err)
}

// withoutBlame replaces the kind errs.Unavailable, because the caller would blame this node and leave it.
func withoutBlame(err error) error {
	if errs.Is(err, errs.Unavailable) {
		return errs.New(errs.Conflict, "%w", err)
	}
	return err
}

func firstOf(stream serverStream) (*volumepb.Chunk, error) {
	timedOut := errs.New(errs.Deadline, "no first message within %s", openTimeout)
	_, stop := call.From(stream.Context()).EndIfSilent(openTimeout, timedOut)
	defer stop()
	return stream.Recv()
}

// await asks a runner of this node to accept a connection with a token, and returns when the connection has ended.
func (s *Service) await(caller serverStream, runnerID, tokenID string, keep *runnerpb.Keep) error {
	id := rand.Text()
	t := &ticket{
		tokenID:  tokenID,
		caller:   caller,
		accepted: make(chan struct{}),
		ended:    make(chan error, 1),
	}
	s.mu.Lock()
	s.tickets[id] = t
	s.mu.Unlock()
	keep.Ticket = id
	if s.cfg.Send(runnerID, &runnerpb.Down{Kind: &runnerpb.Down_Keep{Keep: keep}}) {
		waiting, cancel := context.WithTimeout(caller.Context(), openTimeout)
		defer cancel()
		select {
		case <-t.accepted:
		case <-waiting.Done():
		}
	}
	if s.take(id, t.tokenID) != nil {
		return errs.New(errs.Conflict, "its runner does not answer")
	}
	return <-t.ended
}

// take removes a ticket that is for the holder of a token, and returns it or nil.
func (s *Service) take(id, tokenID string) *ticket {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tickets[id]
	if t == nil || t.tokenID != tokenID {
		return nil
	}
	delete(s.tickets, id)
	return t
}

// Accept joins the stream of a keeper with the stream that waits for it.
func (s *Service) Accept(stream serverStream) (err error) {
	first, err := firstOf(stream)
	if err != nil {
		return err
	}
	info := call.From(stream.Context())
	t := s.take(first.GetTicket(), info.TokenID)
	if t == nil {
		return errs.New(errs.NotFound, "nobody waits for this connection any more")
	}
	defer func() { t.ended <- err }()
	close(t.accepted)
	if err := t.caller.Send(&volumepb.Chunk{}); err != nil {
		return nil // The caller is gone.
	}
	return join(t.caller, stream, func() { info.End(errs.New(errs.Canceled, "the connection has ended")) })
}

// forward passes a connection on to another node.
func (s *Service) forward(caller serverStream, nodeID string, open *volumepb.Chunk) error {
	conn, err := s.cfg.Peer(nodeID)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(caller.Context())
	defer cancel()
	home, err := volumepb.NewVolumeServiceClient(conn).Connect(ctx)
	if err != nil {
		return errs.FromStatus(err)
	}
	_ = home.Send(open) // If Send fails, Recv returns the reason.
	return errs.FromStatus(join(caller, home, cancel))
}

// join copies between a caller and a keeper until either ends. It calls endKeeper when the caller has ended.
func join(caller, keeper chunks, endKeeper func()) error {
	// Nobody waits for this goroutine, because its Recv is interrupted only when the caller's stream ends.
	task.Start(func() {
		for {
			chunk, err := caller.Recv()
			if err != nil {
				endKeeper()
				return
			}
			if keeper.Send(chunk) != nil {
				return
			}
		}
	}, func(error) { endKeeper() })
	for {
		chunk, err := keeper.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if caller.Send(chunk) != nil {
			return nil // The caller is gone.
		}
	}
}
