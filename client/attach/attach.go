// Package attach keeps an entrypoint or a runner attached to a node, its home node. Both hold
// the same conversation: hello and welcome, pings, a move to another node, and a goodbye. The
// node's side is package rpc/session/attach.
//
// The package must not know any other content of the messages.
package attach

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/logonce"
	"waypoint/internal/resume"
	"waypoint/internal/task"
)

const (
	minPause = 100 * time.Millisecond // the shortest pause between two tries to attach
	maxPause = 5 * time.Second
)

// Cluster chooses the node for the next stream. *client.Client is one.
type Cluster interface {
	LearnServers(addrs []string)
	Avoid(addr string)
	Prefer(addrs []string)
	Rebalance() <-chan struct{}
}

// Handler makes and handles the messages of one stream.
type Handler[Up, Down any] interface {
	// Hello returns the first message.
	Hello() *Up
	// Welcome handles the node's first message and returns the servers that it names, or false
	// if the message is not a welcome.
	Welcome(*Down) (servers []string, ok bool)
	// Receive handles each later message.
	Receive(*Down)
	// Send sends messages until ctx ends, beside Receive. An error ends the stream.
	Send(ctx context.Context) error
}

// Client opens one stream after another. Its fields must not change once Run is called.
type Client[Up, Down any] struct {
	Cluster        Cluster
	Open           func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Up, Down], error)
	NewHandler     func(*Stream[Up, Down]) Handler[Up, Down]
	Ping           *Up
	PingInterval   time.Duration
	WelcomeTimeout time.Duration
	// Stable is how long a stream must last before the pauses between tries start over, because a
	// node may refuse a stream that it has just welcomed.
	Stable time.Duration
	// Overlap keeps the old stream during a move, until another node has welcomed the new one.
	Overlap bool
	// MoveIfSilent moves to another node if a ping has had no answer when the next one is due. It needs Overlap, so that
	// a node which is merely slow loses nothing.
	MoveIfSilent bool
	// Permanent reports whether an error ends Run. If Permanent is nil, no error does.
	Permanent func(error) bool
	// OnError gets the errors that are not permanent. It gets each cause only once, until a node sends a welcome.
	OnError func(error)
	// OnAttach is called after each welcome. recovered says that OnError was called before it.
	OnAttach func(s *Stream[Up, Down], recovered bool)
	// OnGoodbye, if set, is called as soon as a node has received the goodbye, even during a move.
	OnGoodbye func()

	generation uint64 // the generation of the newest stream
	reported   logonce.Filter
	attached   atomic.Bool
}

// Attached reports whether there is a home node.
func (c *Client[Up, Down]) Attached() bool { return c.attached.Load() }

// Run stays attached until ctx ends or an error is permanent. It returns nil once a node has received the goodbye. A
// panic ends only the stream, not the process.
func (c *Client[Up, Down]) Run(ctx context.Context) error {
	policy := resume.Policy{MinPause: minPause, MaxPause: maxPause, Retry: c.retry}
	// The attempt's context is not used, because Stream.Sticky must outlive its stream.
	return policy.Run(ctx, func(_ context.Context, progress func()) error {
		return task.Protect(func() error { return c.stayAttached(ctx, progress) })
	})
}

// stayAttached attaches, and moves to another node whenever it is asked to. It returns nil after the
// goodbye, and an error when there is no home node.
func (c *Client[Up, Down]) stayAttached(ctx context.Context, progress func()) error {
	home, err := c.attach(ctx)
	if err != nil {
		return err
	}
	defer func(since time.Time) {
		c.attached.Store(false)
		home.close()
		if time.Since(since) >= c.Stable {
			progress()
		}
	}(time.Now())
	pause := backoff.New(minPause, maxPause)
	var moveAgain <-chan time.Time
	for {
		select {
		case <-home.ended:
			if errors.Is(home.err, errGoodbye) {
				return nil
			}
			return home.err
		case <-home.reopen:
		case <-c.Cluster.Rebalance():
		case <-moveAgain:
			c.Cluster.Avoid(home.Node)
		}
		if !c.Overlap {
			home.close()
		}
		next, err := c.attach(ctx)
		switch {
		case err == nil:
			home.close()
			home = next
			moveAgain = nil
			pause.Reset()
		case c.Overlap && ctx.Err() == nil && c.retry(err):
			moveAgain = time.After(pause.Next())
		default:
			return err
		}
	}
}

// attach opens a stream, waits for the welcome and starts the stream's goroutines.
func (c *Client[Up, Down]) attach(ctx context.Context) (*Stream[Up, Down], error) {
	s := newStream(ctx, c)
	if err := s.open(); err != nil {
		s.cancel(err)
		if s.Node != "" {
			c.Cluster.Avoid(s.Node)
		}
		return nil, c.wrap("attach", context.Cause(s.ctx))
	}
	c.attached.Store(true)
	c.OnAttach(s, c.reported.Reset())
	go s.run()
	return s, nil
}

func (c *Client[Up, Down]) permanent(err error) bool { return c.Permanent != nil && c.Permanent(err) }

// retry reports whether to go on after an error. If so, it passes the first error of each cause to OnError.
func (c *Client[Up, Down]) retry(err error) bool {
	if c.permanent(err) {
		return false
	}
	if c.reported.First(err.Error()) {
		c.OnError(err)
	}
	return true
}

// wrap adds to an error what has failed, before the error goes to OnError.
func (c *Client[Up, Down]) wrap(what string, err error) error {
	if errs.Is(err, errs.Canceled) || c.permanent(err) {
		return err
	}
	return fmt.Errorf("%s: %w", what, err)
}
