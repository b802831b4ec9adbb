package client

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"waypoint/api/versionpb"
)

const serversTimeout = 5 * time.Second

// refreshServers asks a node for the servers of the cluster from time to time, until the
// connection is retired. The node's first answer has already named them. If the node is
// drained, new calls use another node. With Config.Spread, refreshServers moves the client if that
// makes the load more even.
func (c *Client) refreshServers(n *nodeConn) {
	known := n.servers
	if len(known) > 0 {
		c.endpoints.replace(known)
	}
	lost := c.takeFailedNode(n)
	for {
		// Jitter between half and one and a half keeps clients apart.
		pause := time.NewTimer(c.tuning.refresh/2 + rand.N(c.tuning.refresh))
		select {
		case <-n.retired:
			pause.Stop()
			return
		case <-c.ctx.Done():
			pause.Stop()
			return
		case <-pause.C:
		}
		got := c.getServers(n)
		if got.GetDrained() {
			c.endpoints.failed(n.addr, errDrained.Error())
			c.leave(n)
			return
		}
		servers := got.GetServers()
		if servers == nil {
			continue
		}
		target := rebalanceTarget(known, servers, n.addr, lost)
		if c.cfg.Spread && target != "" {
			c.rebalance(n, target)
			return
		}
		known = servers
	}
}

// getServers asks a node for the servers of the cluster. It returns nil if the node names none.
func (c *Client) getServers(n *nodeConn) *versionpb.GetResponse {
	ctx, cancel := context.WithTimeout(c.ctx, serversTimeout)
	defer cancel()
	got, err := versionpb.NewVersionClient(n.cc).Get(c.outgoing(ctx, ""), &versionpb.GetRequest{})
	if err != nil || len(got.GetServers()) == 0 {
		return nil
	}
	c.endpoints.replace(got.GetServers())
	return got
}

// takeFailedNode returns the address of the node that the client has lost before the current
// connection, if any, and forgets it.
func (c *Client) takeFailedNode(current *nodeConn) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	failed := c.failedNode
	c.failedNode = ""
	if failed == current.addr {
		return ""
	}
	return failed
}

// rebalanceTarget decides whether to move for an even spread, and where to. If k of n
// servers are new since the last refresh, each client moves to one of them with probability
// k/n, which evens out the numbers exactly. A node that was away only briefly is in both
// lists, so it is not new; half of the clients that have lost it go back to it.
func rebalanceTarget(known, servers []string, current, lost string) string {
	if known == nil || len(servers) < 2 {
		return ""
	}
	var fresh []string
	for _, a := range servers {
		if a != current && !slices.Contains(known, a) {
			fresh = append(fresh, a)
		}
	}
	if len(fresh) > 0 {
		if rand.IntN(len(servers)) < len(fresh) {
			return fresh[rand.IntN(len(fresh))]
		}
		return ""
	}
	lostIsBack := lost != "" && slices.Contains(servers, lost) && slices.Contains(known, lost)
	if lostIsBack && rand.IntN(2) == 0 {
		return lost
	}
	return ""
}

// rebalance sends new calls to another node and notifies the holders of streams.
func (c *Client) rebalance(n *nodeConn, target string) {
	c.cfg.Logger.Debug("moving for an even spread", "from", n.addr, "to", target)
	c.endpoints.prefer([]string{target})
	c.leave(n)
	select {
	case c.rebalanced <- struct{}{}:
	default:
	}
}
