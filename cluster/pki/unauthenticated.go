package pki

import (
	"crypto/tls"
	"errors"
	"sync/atomic"

	"google.golang.org/grpc/credentials"

	"waypoint/internal/connlimit"
)

// Limits of a connection until a call on it has authenticated.
const (
	// maxCalls limits the calls at a time.
	maxCalls = 100
	// maxBytes limits the total number of bytes read. Anonymous calls send a few
	// hundred bytes, and a request to join some kilobytes.
	maxBytes = 256 << 10
)

var errTooManyBytes = errors.New("too much was sent on a connection that has shown no valid token")

// unauthenticatedConn is a gRPC connection. It is one of the listener's pending
// connections, of which the oldest is closed for a new one, until a call on it has
// authenticated: so unauthenticated clients cannot lock others out by opening many
// connections.
type unauthenticatedConn struct {
	*tls.Conn
	entry         *connlimit.Member
	authenticated atomic.Bool
	calls         atomic.Int32 // open calls; no longer counted once the connection is authenticated
	read          int          // bytes read so far; only the reading goroutine uses it
	nodes         *nodeConns   // the set that holds the connection if a node has opened it, or else nil
}

// Read implements net.Conn. A caller's token is checked between two reads, so what
// comes after a valid token is not counted.
func (c *unauthenticatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.authenticated.Load() {
		c.read += n
		if c.read > maxBytes {
			return 0, errTooManyBytes
		}
	}
	return n, err
}

// Close implements net.Conn.
func (c *unauthenticatedConn) Close() error {
	c.entry.Leave()
	if c.nodes != nil {
		c.nodes.remove(c)
	}
	return c.Conn.Close()
}

// AuthInfo describes the connection of a gRPC call.
type AuthInfo struct {
	credentials.TLSInfo
	conn *unauthenticatedConn
}

// ConnectionState returns the connection's TLS state.
func (a AuthInfo) ConnectionState() tls.ConnectionState { return a.State }

// SetAuthenticated ends the limits of the connection, after a call on it has
// authenticated.
func (a AuthInfo) SetAuthenticated() {
	if !a.conn.authenticated.Load() && a.conn.authenticated.CompareAndSwap(false, true) {
		a.conn.entry.Leave()
	}
}

// Authenticated reports whether SetAuthenticated was called.
func (a AuthInfo) Authenticated() bool { return a.conn.authenticated.Load() }

// BeginCall counts a call on an unauthenticated connection. If too many are open, it
// closes the connection and returns false: refusing each further call would cost more
// than making it. If end is not nil, it must be called when the call ends.
func (a AuthInfo) BeginCall() (end func(), ok bool) {
	if a.conn.authenticated.Load() {
		return nil, true
	}
	if a.conn.calls.Add(1) > maxCalls {
		a.conn.NetConn().Close() // gRPC notices, and closes the rest.
		return nil, false
	}
	return func() { a.conn.calls.Add(-1) }, true
}
