package attach

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/protocol"
)

var errGoodbye = errors.New("the node has received the goodbye")

// Stream is one attach stream. Its goroutines end together.
type Stream[Up, Down any] struct {
	Node       string          // the node's address
	Generation uint64          // counts the client's streams from 1
	Sticky     context.Context // for other streams to the same node; it ends with the context of Client.Run

	client   *Client[Up, Down]
	handler  Handler[Up, Down]
	ctx      context.Context
	cancel   context.CancelCauseFunc
	raw      grpc.BidiStreamingClient[Up, Down]
	lastSeen atomic.Pointer[time.Time] // when the node sent the last message
	reopen   chan struct{}             // one slot

	sending     sync.Mutex
	goodbyeSent atomic.Bool

	ended chan struct{} // closed when all goroutines have ended
	err   error         // set before ended is closed
}

func newStream[Up, Down any](ctx context.Context, c *Client[Up, Down]) *Stream[Up, Down] {
	s := &Stream[Up, Down]{
		Sticky: client.Sticky(ctx),
		client: c,
		reopen: make(chan struct{}, 1),
		ended:  make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancelCause(s.Sticky)
	return s
}

// open sends the hello and waits for the welcome.
func (s *Stream[Up, Down]) open() (err error) {
	c := s.client
	timeout := time.AfterFunc(c.WelcomeTimeout, func() {
		s.cancel(errs.New(errs.Unavailable, "no answer from %s within %s", client.NodeOf(s.Sticky), c.WelcomeTimeout))
	})
	defer timeout.Stop()
	s.raw, err = c.Open(s.ctx)
	if err != nil {
		return err
	}
	c.generation++
	s.Node = client.NodeOf(s.Sticky)
	s.Generation = c.generation
	s.handler = c.NewHandler(s)
	if err := s.Send(s.handler.Hello()); err != nil {
		return err
	}
	first, err := s.recv()
	if err != nil {
		return err
	}
	servers, ok := s.handler.Welcome(first)
	if !ok {
		return errs.New(errs.Unavailable, "the first message from %s is not a welcome", s.Node)
	}
	c.Cluster.LearnServers(servers)
	return nil
}

// run runs the stream's goroutines until one of them fails.
func (s *Stream[Up, Down]) run() {
	defer close(s.ended)
	s.err = task.Run(s.ctx, s.receive, s.keepAlive, s.handler.Send, func(ctx context.Context) error {
		<-ctx.Done()
		s.cancel(context.Cause(ctx)) // The other goroutines may be blocked in the stream.
		return nil
	})
}

// close ends the stream and waits for its goroutines.
func (s *Stream[Up, Down]) close() {
	s.cancel(nil)
	<-s.ended
}

func (s *Stream[Up, Down]) recv() (*Down, error) {
	down, err := s.raw.Recv()
	now := time.Now()
	s.lastSeen.Store(&now)
	return down, err
}

// receive passes on the node's messages and returns why the stream has ended.
func (s *Stream[Up, Down]) receive(context.Context) error {
	for {
		down, err := s.recv()
		switch {
		case err == nil:
			s.handler.Receive(down)
		case !errors.Is(err, io.EOF):
			return s.client.wrap("attached to "+s.Node, err)
		case s.goodbyeSent.Load():
			if s.client.OnGoodbye != nil {
				s.client.OnGoodbye()
			}
			return errGoodbye
		default:
			return errs.New(errs.Unavailable, "%s closed the stream", s.Node)
		}
	}
}

// keepAlive sends pings, and gives up a node that sends nothing.
func (s *Stream[Up, Down]) keepAlive(ctx context.Context) error {
	ticker := time.NewTicker(s.client.PingInterval)
	defer ticker.Stop()
	var pinged time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}

		lastSeen := *s.lastSeen.Load()
		if idle := time.Since(lastSeen); idle > protocol.NodeIdleTimeout {
			return errs.New(errs.Unavailable, "no message from %s for %s", s.Node, idle.Round(time.Second))
		}
		// The kernel of a node that hangs keeps the connection open. After a pause of this process, two ticks may
		// come at once.
		isOverdue := lastSeen.Before(pinged) && time.Since(pinged) > s.client.PingInterval/2
		if s.client.MoveIfSilent && isOverdue {
			s.Move(nil)
		}

		pinged = time.Now()
		if err := s.Send(s.client.Ping); err != nil {
			return err
		}
	}
}

// Send sends a message, from any goroutine. After the goodbye, or if the stream has ended, it
// drops the message and returns nil: the receiving side finds out why.
func (s *Stream[Up, Down]) Send(up *Up) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	if s.goodbyeSent.Load() {
		return nil
	}
	if err := s.raw.Send(up); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Goodbye sends the last message. The node then closes the stream, which says that it has
// received everything.
func (s *Stream[Up, Down]) Goodbye(up *Up) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.goodbyeSent.Store(true)
	if err := s.raw.Send(up); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return s.raw.CloseSend()
}

// Move replaces the stream with one to another node, if possible one of these.
func (s *Stream[Up, Down]) Move(servers []string) {
	s.client.Cluster.LearnServers(servers)
	s.client.Cluster.Prefer(servers)
	s.client.Cluster.Avoid(s.Node)
	s.Reopen()
}

// Reopen replaces the stream with a new stream, which sends a new hello. It does not wait for the new stream.
func (s *Stream[Up, Down]) Reopen() {
	select {
	case s.reopen <- struct{}{}:
	default:
	}
}
