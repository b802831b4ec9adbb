package connlimit

import (
	"context"
	"net"
	"net/http"
)

// Listen wraps inner for an HTTP/1 server, so that at most limit accepted connections are open at a time. A
// connection whose handler has called Release does not count, and is not replaced.
func Listen(inner net.Listener, server *http.Server, limit int) net.Listener {
	server.ConnContext = func(ctx context.Context, accepted net.Conn) context.Context {
		return context.WithValue(ctx, memberKey{}, memberOf(accepted))
	}
	server.ConnState = func(accepted net.Conn, state http.ConnState) {
		if state == http.StateIdle {
			memberOf(accepted).Join()
		}
	}
	return &listener{Listener: inner, open: Set{limit: limit}}
}

// Release keeps newer connections from replacing the connection of a request until the response has ended. It is
// for WebSockets and other long requests from clients who have shown that they may use the server. It does nothing
// if the server does not use Listen.
func Release(request context.Context) {
	if member, ok := request.Value(memberKey{}).(*Member); ok {
		member.Leave()
	}
}

// memberKey is the key of the connection's *Member in the context of a request.
type memberKey struct{}

type listener struct {
	net.Listener
	open Set
}

// Accept implements net.Listener. It closes the oldest connection if there are too many.
func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: accepted, member: l.open.Member(accepted)}
	c.member.Join()
	return c, nil
}

type conn struct {
	net.Conn
	member *Member
}

func memberOf(accepted net.Conn) *Member {
	if secure, ok := accepted.(interface{ NetConn() net.Conn }); ok {
		accepted = secure.NetConn()
	}
	return accepted.(*conn).member
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.member.Leave()
	return c.Conn.Close()
}
