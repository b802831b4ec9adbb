package pki

import "sync"

// nodeConns are the gRPC connections that nodes have opened. The zero value is empty.
type nodeConns struct {
	mu   sync.Mutex
	open map[*unauthenticatedConn]struct{}
}

func (n *nodeConns) add(c *unauthenticatedConn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.open == nil {
		n.open = make(map[*unauthenticatedConn]struct{})
	}
	n.open[c] = struct{}{}
}

func (n *nodeConns) remove(c *unauthenticatedConn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.open, c)
}

// CloseUntrusted closes the gRPC connections of nodes whose certificates are not trusted any more.
func (l *Listener) CloseUntrusted() {
	l.nodes.mu.Lock()
	defer l.nodes.mu.Unlock()
	for c := range l.nodes.open {
		if _, ok := l.identity.Peer(c.ConnectionState()); !ok {
			c.NetConn().Close() // gRPC notices, and closes the rest.
		}
	}
}
