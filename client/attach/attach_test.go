package attach

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
)

// silentNode sends a welcome and then nothing, over a connection that stays up.
type silentNode struct {
	grpc.ClientStream
	ctx      context.Context
	welcomed bool
}

func (n *silentNode) Send(*string) error { return nil }

func (n *silentNode) Recv() (*string, error) {
	if n.welcomed {
		<-n.ctx.Done()
	}
	n.welcomed = true
	return nil, n.ctx.Err()
}

// idle is a cluster and a handler that have nothing to say.
type idle struct{ Cluster }

func (idle) LearnServers([]string)            {}
func (idle) Rebalance() <-chan struct{}       { return nil }
func (idle) Hello() *string                   { return nil }
func (idle) Welcome(*string) ([]string, bool) { return nil, true }
func (idle) Receive(*string)                  {}
func (idle) Send(context.Context) error       { return nil }

// The tests of runner and entrypoint cover the rest of the conversation.
func TestSilentNodeIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported string
		var generation uint64
		c := &Client[string, string]{
			Cluster: idle{}, PingInterval: 10 * time.Second, WelcomeTimeout: time.Second,
			Open: func(ctx context.Context, _ ...grpc.CallOption) (grpc.BidiStreamingClient[string, string], error) {
				return &silentNode{ctx: ctx}, nil
			},
			NewHandler: func(*Stream[string, string]) Handler[string, string] { return idle{} },
			OnError:    func(err error) { reported += err.Error() },
			OnAttach:   func(s *Stream[string, string], _ bool) { generation = s.Generation },
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := c.Run(ctx); err == nil || generation != 2 || !strings.HasPrefix(reported, "no message from") {
			t.Errorf("ended with %v in generation %d, and reported %q", err, generation, reported)
		}
	})
}

// movable notes that the client wants another node.
type movable struct {
	idle
	avoided chan time.Time
}

func (movable) Prefer([]string) {}
func (m movable) Avoid(string)  { m.avoided <- time.Now() }

func TestANodeThatAnswersNoPingIsLeftAtTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := movable{avoided: make(chan time.Time, 10)}
		var generation uint64
		c := &Client[string, string]{
			Cluster: cluster, PingInterval: 4 * time.Second, WelcomeTimeout: time.Second, Overlap: true, MoveIfSilent: true,
			Open: func(ctx context.Context, _ ...grpc.CallOption) (grpc.BidiStreamingClient[string, string], error) {
				return &silentNode{ctx: ctx}, nil
			},
			NewHandler: func(*Stream[string, string]) Handler[string, string] { return idle{} },
			OnError:    func(err error) { t.Errorf("the client reports %v, want a move without a gap", err) },
			OnAttach:   func(s *Stream[string, string], _ bool) { generation = s.Generation },
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_ = c.Run(ctx) // It ends with the context.

		if len(cluster.avoided) != 1 || (<-cluster.avoided).Sub(began) != 8*time.Second || generation != 2 {
			t.Errorf("the client is in generation %d, want one move after 8s", generation)
		}
	})
}
