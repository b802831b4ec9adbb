package cluster

import (
	"errors"
	"net"
	"sync"
	"time"
)

// network dials all connections between the nodes of a test. It can isolate a node from
// all others; both ends notice at once.
type network struct {
	mu    sync.Mutex
	cut   map[string]bool // by name of the node
	deaf  string          // the name of a node that can dial, but cannot be dialed
	names map[string]string
	conns map[*link]bool
}

type link struct {
	net.Conn
	from string // name
	to   string // address
	net  *network
}

func newNetwork() *network {
	return &network{cut: map[string]bool{}, names: map[string]string{}, conns: map[*link]bool{}}
}

// attach makes the node of that configuration dial through the network.
func (n *network) attach(cfg *Config) {
	from := cfg.Name
	cfg.dial = func(addr string, limit time.Duration) (net.Conn, error) {
		conn, err := net.DialTimeout("tcp", addr, limit)
		if err != nil {
			return nil, err
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		l := &link{Conn: conn, from: from, to: addr, net: n}
		if n.cut[l.from] || n.cut[n.names[l.to]] || (n.deaf != "" && n.names[l.to] == n.deaf) {
			return nil, errors.Join(errors.New("no route to host"), conn.Close())
		}
		n.conns[l] = true
		return l, nil
	}
}

func (n *network) name(m *member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[m.Self.GetAddr()] = m.cfg.Name
}

func (n *network) isolate(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[name] = true
	for l := range n.conns {
		if l.from == name || n.names[l.to] == name {
			l.Conn.Close()
		}
	}
}

// closePort keeps the other nodes from dialing one.
func (n *network) closePort(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.deaf = name
	for l := range n.conns {
		if n.names[l.to] == name {
			l.Conn.Close()
		}
	}
}

func (n *network) heal(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cut, name)
}

// Close implements net.Conn.
func (l *link) Close() error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	delete(l.net.conns, l)
	return l.Conn.Close()
}
