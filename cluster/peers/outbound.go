package peers

import (
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc/credentials"
)

// outbound is a connection for gRPC or Raft that this node has opened. Both gRPC and Raft open a new
// connection when it is closed.
type outbound struct {
	net.Conn
	peers *Peers
	state *tls.ConnectionState // nil until the handshake has ended
}

// track returns a connection that Redial closes.
func (p *Peers) track(conn net.Conn) *outbound {
	p.outboundMu.Lock()
	defer p.outboundMu.Unlock()
	o := &outbound{Conn: conn, peers: p}
	p.outbound[o] = struct{}{}
	return o
}

// Close implements net.Conn.
func (o *outbound) Close() error {
	o.peers.outboundMu.Lock()
	defer o.peers.outboundMu.Unlock()
	delete(o.peers.outbound, o)
	return o.Conn.Close()
}

func (o *outbound) verified(state tls.ConnectionState) {
	o.peers.outboundMu.Lock()
	defer o.peers.outboundMu.Unlock()
	o.state = &state
}

// Redial closes the connections on which this node has shown an old certificate, or the other node a
// certificate that is no longer trusted. Calls on them fail as if the network had failed.
func (p *Peers) Redial() {
	p.outboundMu.Lock()
	defer p.outboundMu.Unlock()
	fresh := p.cfg.Identity.Certificate()
	changed := p.shown != fresh
	p.shown = fresh
	for o := range p.outbound {
		trusted := false
		if o.state != nil && !changed {
			_, trusted = p.cfg.Identity.ServerPeer(*o.state)
		}
		if !trusted {
			o.Conn.Close() // The connection's user notices, and calls o.Close.
		}
	}
}

// peerCredentials are the credentials of gRPC connections to a node. They record the TLS state for Redial.
type peerCredentials struct {
	credentials.TransportCredentials
}

// ClientHandshake implements credentials.TransportCredentials.
func (c peerCredentials) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	o, tracked := raw.(*outbound)
	if secure, ok := info.(credentials.TLSInfo); ok && tracked && err == nil {
		o.verified(secure.State)
	}
	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (c peerCredentials) Clone() credentials.TransportCredentials {
	return peerCredentials{c.TransportCredentials.Clone()}
}
