package client

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"waypoint/api/versionpb"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

// This file lets a unary call leave a node that hangs or has no leader, long before its try would time out. The call only
// leaves for a node that has proved to be better. So it stays with a node that is merely busy with it, and stays if no
// node has a leader.

// maxEarlyMoves is how many nodes a call leaves in this way. Of five nodes, two may fail. The limit also ends the moves of
// a large request on a slow link, behind which its node seems to hang.
const maxEarlyMoves = 2

// watchWhileSlow calls abandon if the try is slow, and another node can help while its own cannot. The caller must call stop.
func (u *unary) watchWhileSlow(try context.Context, abandon func(), node *nodeConn) (stop func()) {
	// A call that waits for something may have done much work, which another node would begin again.
	if u.waits > 0 || u.tries > maxEarlyMoves || u.c.cfg.Stay {
		return func() {}
	}

	ctx, cancel := context.WithCancel(try)
	ended := make(chan struct{})
	timer := time.AfterFunc(u.c.tuning.slow, func() {
		defer close(ended)
		_ = task.Protect(func() error { // After a panic, the try still has its timeout.
			if better := u.c.awaitBetterNode(ctx, node); better != "" {
				u.c.endpoints.prefer([]string{better})
				abandon()
			}
			return nil
		})
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-ended
		}
	}
}

// awaitBetterNode returns the address of a node with a leader as soon as this node cannot help, or "" when ctx ends.
func (c *Client) awaitBetterNode(ctx context.Context, node *nodeConn) string {
	for range pace.Backoff(ctx, c.tuning.slow, maxPause) {
		if better := c.compareNodes(ctx, node); better != "" {
			return better
		}
	}
	return ""
}

// compareNodes asks a node whether it has a leader, and the others too unless it soon says so. It returns "" as soon as the
// node does, so a node with a long round trip keeps its calls.
func (c *Client) compareNodes(ctx context.Context, node *nodeConn) (better string) {
	ctx, cancel := context.WithCancel(ctx)
	var asking task.WaitGroup
	defer asking.Wait()
	defer cancel()

	isLeaderless := make(chan struct{}, 1)
	asking.Go(func() {
		defer cancel()
		for range pace.Backoff(ctx, c.tuning.slow, maxPause) {
			// The call has no headers, because a node that lags would wait for the client's index.
			got, _ := versionpb.NewVersionClient(node.cc).Get(ctx, &versionpb.GetRequest{})
			if !got.GetLeaderless() {
				return
			}
			task.Wake(isLeaderless)
		}
	})
	select {
	case <-isLeaderless:
	case <-time.After(c.tuning.slow):
	case <-ctx.Done():
		return ""
	}

	// Each node is asked by itself, because one that is off would hold up the others during an election.
	found := make(chan string, 1)
	others := slices.DeleteFunc(c.endpoints.order(false), func(addr string) bool { return addr == node.addr })
	for _, addr := range others {
		asking.Go(func() {
			if c.awaitHelpful(ctx, addr) {
				select {
				case found <- addr:
				default:
				}
			}
		})
	}
	select {
	case better = <-found:
	case <-ctx.Done():
	}
	return better
}

// awaitHelpful returns true once the node at an address has a leader and is not drained, and false when ctx ends.
func (c *Client) awaitHelpful(ctx context.Context, addr string) bool {
	for range pace.Backoff(ctx, c.tuning.slow, maxPause) {
		conn, err := c.connect(ctx, addr, false)
		if err != nil {
			continue
		}
		conn.cc.Close()
		if !conn.wasLeaderless {
			return true
		}
	}
	return false
}

// leaderWait is how long a stream of PreferLeader looks for a better node. Without a quorum, there is none.
const leaderWait = time.Second

type preferLeaderKey struct{}

// PreferLeader makes the first stream of ctx avoid a node that has only just lost its leader, and is not drained yet. It is
// for a stream that cannot be opened twice, such as that of an exec session.
func PreferLeader(ctx context.Context) context.Context {
	return context.WithValue(ctx, preferLeaderKey{}, &atomic.Bool{})
}

// leaveForLeader leaves a node if PreferLeader asks for that, and reports whether it has.
func (c *Client) leaveForLeader(ctx context.Context, node *nodeConn) bool {
	wasUsed, _ := ctx.Value(preferLeaderKey{}).(*atomic.Bool)
	if wasUsed == nil || wasUsed.Swap(true) || !node.wasLeaderless || c.cfg.Stay {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	better := c.compareNodes(ctx, node)
	if better == "" {
		return false
	}

	c.endpoints.prefer([]string{better})
	c.leave(node)
	return true
}
