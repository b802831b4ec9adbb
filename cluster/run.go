package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"waypoint/cluster/membership"
	"waypoint/internal/task"
)

// Run runs the node until ctx ends and then leaves the cluster in order. It returns an
// error if a part failed or the process must exit; in that case it closes as much as it
// can.
func (c *Cluster) Run(ctx context.Context) error {
	// The parts outlive ctx, because leaving needs them.
	group := task.NewGroup(context.WithoutCancel(ctx))
	failed := make(chan error, 1)
	start := func(name string, run func(context.Context) error) {
		group.Go(name, func(ctx context.Context) error {
			err := run(ctx)
			if err != nil {
				select {
				case failed <- err:
				default:
				}
			}
			return err
		})
	}
	start("listener", c.listener.Run)
	start("gossip", func(ctx context.Context) error { return c.gossip.Run(ctx, c.Peers.GossipAddrs) })
	start("peer connections", c.Peers.Run)
	start("consensus", c.Consensus.Run)
	start("membership", c.Membership.Run)
	start("root keys", func(ctx context.Context) error { return c.RootKeys.Run(ctx, c.Membership.Ready()) })
	start("release", c.markWhenFinal)
	start("Raft connections", c.closeRemoved)
	start("certificate", func(ctx context.Context) error { return c.Authority.Run(ctx, c.Membership.Ready()) })
	var err, reported error
	select {
	case <-ctx.Done():
		err = c.leaveOrFail(context.WithoutCancel(ctx))
	case err = <-failed:
		reported = err
		if errors.Is(err, membership.ErrRemoved) || errors.Is(err, membership.ErrReplaced) {
			// Attached instances and runners can still move.
			err = errors.Join(err, c.leaveOrFail(context.WithoutCancel(ctx)))
		}
	case <-c.Consensus.Replica.Fatal.Done():
		err = c.Consensus.Replica.Fatal.Err()
	}
	return errors.Join(err, c.stop(group, reported))
}

// leaveOrFail leaves in order. It stops waiting if a fatal error is reported meanwhile, such as
// a disk that hangs, because Raft may then never answer.
func (c *Cluster) leaveOrFail(ctx context.Context) error {
	left := make(chan struct{})
	go func() {
		defer close(left)
		c.leave(ctx)
	}()
	select {
	case <-left:
		return nil
	case <-c.Consensus.Replica.Fatal.Done():
		return c.Consensus.Replica.Fatal.Err()
	}
}

// leave leaves the cluster in the order that disturbs the others least.
func (c *Cluster) leave(ctx context.Context) {
	// Leadership goes first, so that writes continue at the new leader while the slow steps run here.
	if c.Consensus.Leading() != nil {
		if err := c.Consensus.TransferLeadership(); err != nil {
			c.cfg.Logger.Warn("leaving as the leader", "error", err)
		}
	}
	// Attached instances and runners move to other nodes while this one still
	// serves.
	if c.cfg.BeforeLeave != nil {
		bounded, cancel := context.WithTimeout(ctx, c.tuning.BeforeLeave)
		c.cfg.BeforeLeave(bounded)
		cancel()
	}
	// Moving may have taken long enough for this node to be elected again.
	if c.Consensus.Leading() != nil {
		_ = c.Consensus.TransferLeadership()
	}
	// With a goodbye the others need not detect that this node is gone.
	if err := c.gossip.Leave(); err != nil {
		c.cfg.Logger.Debug("cannot say goodbye by gossip", "error", err)
	}
}

// stop ends and closes the parts within a time limit: a disk that hangs may block
// some of them forever, and the process ends anyway. It leaves out the error in reported,
// which the caller returns already.
func (c *Cluster) stop(group *task.Group, reported error) error {
	done := make(chan error, 1)
	go func() {
		group.Stop()
		err := group.Wait()
		if errors.Is(err, context.Canceled) || errors.Is(err, reported) {
			err = nil
		}
		done <- errors.Join(err, c.Close())
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(c.tuning.Leave):
		return fmt.Errorf("stop node: not done within %v", c.tuning.Leave)
	}
}

// Close closes a Cluster that was opened and is not run.
func (c *Cluster) Close() error { return c.cleanup.run() }

// cleanup closes the opened parts in reverse order.
type cleanup struct{ steps []cleanupStep }

type cleanupStep struct {
	name  string
	close func() error
}

func (c *cleanup) add(name string, close func() error) {
	c.steps = append(c.steps, cleanupStep{name, close})
}

func (c *cleanup) run() error {
	var failed []error
	for i := len(c.steps) - 1; i >= 0; i-- {
		if err := c.steps[i].close(); err != nil {
			failed = append(failed, fmt.Errorf("close %s: %w", c.steps[i].name, err))
		}
	}
	c.steps = nil
	return errors.Join(failed...)
}
