package testcluster

import (
	"context"
	"fmt"

	"waypoint/agent"
	"waypoint/internal/wait"
)

// Node is a running agent.
type Node struct {
	*agent.Agent
	Name    string
	DataDir string

	cancel context.CancelFunc
	ended  chan struct{} // closed when Run has returned
	err    error         // what it returned
}

// AwaitReady returns when the node serves, with an error if it ends before that
// or takes longer than a minute.
func (n *Node) AwaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(startLimit))
	defer cancel()
	select {
	case <-n.Ready():
		return nil
	case <-n.ended:
		return fmt.Errorf("%s ended before it was ready: %w", n.Name, n.err)
	case <-ctx.Done():
		return fmt.Errorf("%s is not ready: %w", n.Name, ctx.Err())
	}
}

// Ended is closed when the node has ended, also by itself.
func (n *Node) Ended() <-chan struct{} { return n.ended }

// Stop shuts the node down in order, waits for that and returns the error that
// it ended with. It may be called again.
func (n *Node) Stop() error {
	n.cancel()
	<-n.ended
	return n.err
}
