package cluster

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"waypoint/cluster/peers"
	"waypoint/fsm/state"
)

// admitRaft reports whether to accept the connection of a Raft peer. While this node knows of no
// leader, its list of members may be older than the peer, so the peer's certificate must be
// enough. Otherwise a node that was away while all others were replaced could never catch up.
func (c *Cluster) admitRaft(conn tls.ConnectionState) bool {
	id, ok := c.Identity.Peer(conn)
	if !ok {
		return false
	}
	if node := c.cfg.Store.Read().Node(id); node != nil {
		return peers.HasKeyOf(node, conn)
	}
	leader := c.Consensus.LeaderID()
	return leader == "" || leader == id
}

// recheckEvery is the time between two checks of the Raft connections. A connection that was accepted while
// the list of members changed is closed at the next check.
const recheckEvery = 10 * time.Second

// closeRemoved closes the Raft connections of nodes that are not members any more, until ctx ends.
func (c *Cluster) closeRemoved(ctx context.Context) error {
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		c.cfg.Store.Read().Watch(changes).Nodes()
		c.recheckRaft()
		changes.WaitTimeout(ctx, recheckEvery)
	}
	return nil
}

func (c *Cluster) recheckRaft() {
	c.raft.Recheck(func(conn net.Conn) bool {
		secure, ok := conn.(*tls.Conn)
		return ok && c.admitRaft(secure.ConnectionState())
	})
}

// closeUntrusted closes connections after a change of certificates, so that they are made again. It closes those
// on which this node has shown an old certificate, and those whose peer's certificate is no longer trusted.
func (c *Cluster) closeUntrusted() {
	c.Peers.Redial()
	c.listener.CloseUntrusted()
	c.recheckRaft()
}
