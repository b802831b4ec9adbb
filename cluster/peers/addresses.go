package peers

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/cluster/datadir"
	"waypoint/cluster/gossip"
	"waypoint/cluster/pki"
	"waypoint/fsm/state"
	"waypoint/internal/sockopt"
)

// attemptTimeout bounds dialing one address if there are more.
const attemptTimeout = 2 * time.Second

// maxUnsent bounds the bytes that wait in the socket of a Raft connection, so that a write that returns shows progress.
const maxUnsent = 128 << 10

// Members returns the other members, from tx or from the last run. A node starts with the state of its last
// snapshot, whose members may have been replaced since. So the list of the last run counts until the state has
// recorded this start.
func (p *Peers) Members(tx *state.Tx) []datadir.Peer {
	nodes := tx.Nodes()
	if slices.ContainsFunc(nodes, func(n *clusterpb.Node) bool { return n.GetBootId() == p.cfg.BootID }) {
		p.caughtUp.Store(true) // The flag stays set even if this node is removed later.
	}
	if !p.caughtUp.Load() && len(p.cfg.Saved.Peers) > 0 {
		return p.cfg.Saved.Peers
	}
	return Without(nodes, p.cfg.Identity.NodeID)
}

// Without returns the nodes other than the one with that id, as they are saved for the next start.
func Without(nodes []*clusterpb.Node, nodeID string) (others []datadir.Peer) {
	for _, n := range nodes {
		if n.GetId() != nodeID {
			others = append(others, datadir.Peer{
				ID:         n.GetId(),
				Addr:       n.GetAddr(),
				GossipAddr: n.GetGossipAddr(),
				Release:    n.GetBuild().GetRelease(),
			})
		}
	}
	return others
}

// Others returns the ids of Members.
func (p *Peers) Others() (ids []string) {
	for _, member := range p.Members(p.cfg.Store.Read()) {
		ids = append(ids, member.ID)
	}
	return ids
}

// exists reports whether this node knows a node with that id.
func (p *Peers) exists(nodeID string) bool {
	return p.cfg.Store.Read().Node(nodeID) != nil ||
		slices.Contains(p.Others(), nodeID) ||
		p.cfg.Gossip.Node(nodeID) != nil ||
		p.foundAddr(nodeID) != ""
}

// config returns the TLS configuration for the node of that id. If the node is a known member, the server
// must have that member's key.
func (p *Peers) config(nodeID, alpn string) *tls.Config {
	config := p.cfg.Identity.Client(nodeID, alpn)
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verify(state); err != nil {
			return err
		}
		if node := p.cfg.Store.Read().Node(nodeID); node != nil && !HasKeyOf(node, state) {
			return fmt.Errorf("the server's certificate has another key than node %s", nodeID)
		}
		return nil
	}
	return config
}

// expect returns the TLS configuration for the node of that id at an address. If another node of the cluster
// answers there, the configuration records that node as found.
func (p *Peers) expect(nodeID, alpn, addr string) *tls.Config {
	config := p.config(nodeID, alpn)
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if id, ok := p.cfg.Identity.ServerPeer(state); ok && id != nodeID && id != p.cfg.Identity.NodeID {
			p.foundMu.Lock()
			p.found[id] = addr
			p.foundMu.Unlock()
		}
		return verify(state)
	}
	return config
}

// addrs returns the addresses where a node may be, the likeliest first.
func (p *Peers) addrs(nodeID string) []string {
	var out []string
	add := func(addr string) {
		if addr != "" && !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	// Whoever answers must prove to be that node, so a wrong address does no harm.
	add(p.cfg.Gossip.Claim(nodeID).GetAddr())
	gossiped := p.cfg.Gossip.Node(nodeID).GetAddr()
	listed := p.cfg.Store.Read().Node(nodeID).GetAddr()
	if p.cfg.Gossip.State(nodeID) == gossip.Alive {
		add(gossiped)
	}
	add(p.foundAddr(nodeID))
	add(listed)
	add(gossiped)
	for _, saved := range p.cfg.Saved.Peers {
		if saved.ID == nodeID {
			add(saved.Addr)
		}
	}
	if listed == "" {
		for _, addr := range p.cfg.Saved.Seeds {
			add(addr)
		}
	}
	return out
}

// GossipAddrs returns the likely gossip addresses of the members, by node id. A member that Search has found on
// another host is expected at its old gossip port there. Through the gossip, that member learns where this node is.
func (p *Peers) GossipAddrs() map[string]string {
	out := make(map[string]string)
	for _, member := range slices.Concat(p.cfg.Saved.Peers, p.Members(p.cfg.Store.Read())) {
		if member.GossipAddr != "" {
			out[member.ID] = member.GossipAddr
		}
	}
	for id, known := range out {
		host, _, foundErr := net.SplitHostPort(p.foundAddr(id))
		_, port, knownErr := net.SplitHostPort(known)
		if foundErr == nil && knownErr == nil {
			out[id] = net.JoinHostPort(host, port)
		}
	}
	return out
}

// DialRaft connects to the node of that id as a Raft peer.
func (p *Peers) DialRaft(nodeID string, timeout time.Duration) (net.Conn, error) {
	return p.dialTLS(nodeID, pki.ALPNRaft, timeout)
}

// DialData opens a data connection to the node of that id.
func (p *Peers) DialData(nodeID string, timeout time.Duration) (*tls.Conn, error) {
	conn, err := p.dialTLS(nodeID, pki.ALPNData, timeout)
	if err != nil {
		return nil, err
	}
	return conn.(*tls.Conn), nil
}

func (p *Peers) dialTLS(nodeID, alpn string, timeout time.Duration) (net.Conn, error) {
	return p.dialEach(nodeID, timeout, func(addr string, timeout time.Duration) (net.Conn, error) {
		conn, err := p.cfg.Dial(addr, timeout)
		if err != nil {
			return nil, err
		}
		if alpn == pki.ALPNRaft {
			sockopt.LimitUnsent(conn, maxUnsent)
		}
		// Data connections are not tracked: their users need the connection itself, and cannot make it again.
		if alpn != pki.ALPNData {
			conn = p.track(conn)
		}
		secure := tls.Client(conn, p.expect(nodeID, alpn, addr))
		err = errors.Join(
			conn.SetDeadline(time.Now().Add(timeout)),
			secure.Handshake(),
			conn.SetDeadline(time.Time{}),
		)
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		if o, ok := conn.(*outbound); ok {
			o.verified(secure.ConnectionState())
		}
		return secure, nil
	})
}

// dialEach tries a node's addresses in turn.
func (p *Peers) dialEach(
	nodeID string, timeout time.Duration, dial func(addr string, timeout time.Duration) (net.Conn, error),
) (net.Conn, error) {
	addrs := p.addrs(nodeID)
	if len(addrs) == 0 {
		return nil, fmt.Errorf("dial node %s: its address is not known", nodeID)
	}
	var failed []error
	for i, addr := range addrs {
		limit := timeout
		if i < len(addrs)-1 {
			limit = min(timeout, attemptTimeout)
		}
		conn, err := dial(addr, limit)
		if err == nil {
			return conn, nil
		}
		failed = append(failed, err)
	}
	return nil, fmt.Errorf("dial node %s: %w", nodeID, errors.Join(failed...))
}
