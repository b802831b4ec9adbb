package daemon_test

import (
	"context"

	"waypoint/agent"
)

// fakeNode is ready as soon as it runs.
type fakeNode struct {
	ready chan struct{}
	info  agent.Info
}

func (n *fakeNode) Run(ctx context.Context) error {
	close(n.ready)
	<-ctx.Done()
	return ctx.Err()
}

func (n *fakeNode) Check(context.Context) error { return nil }

func (n *fakeNode) Ready() <-chan struct{} { return n.ready }

func (n *fakeNode) Info() agent.Info { return n.info }

// hangingNode does not shut down until the process exits.
type hangingNode struct {
	*fakeNode
	until <-chan int
}

func (n *hangingNode) Run(ctx context.Context) error {
	err := n.fakeNode.Run(ctx)
	<-n.until
	return err
}
