package edge

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/pires/go-proxyproto"

	"waypoint/internal/backoff"
	"waypoint/internal/task"
)

// handshakeRecord is the first byte that a TLS client sends. No HTTP request begins with it.
const handshakeRecord = 0x16

// clientListener accepts the connections of clients for http.Server. The server must know at once whether
// a client speaks TLS, so each connection first waits here for its first byte. A connection from a trusted
// proxy also waits for the header of the PROXY protocol. While the node starts, connections wait for the state too.
type clientListener struct {
	net.Listener
	edge *Edge
	tls  *tls.Config
	// holdUntil is when connections stop waiting for the state.
	holdUntil time.Time

	ready  chan net.Conn
	closed chan struct{}
	close  sync.Once
}

func (e *Edge) newClientListener(raw net.Listener) *clientListener {
	certificateFor := func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		e.setDefaultServerName(hello)
		return e.certificateFor(hello)
	}
	return &clientListener{
		Listener: raw,
		edge:     e,
		tls: &tls.Config{
			GetConfigForClient: e.specialTLS,
			GetCertificate:     certificateFor,
			NextProtos:         []string{"h2", "http/1.1"},
		},
		holdUntil: time.Now().Add(e.cfg.Wait),
		ready:     make(chan net.Conn),
		closed:    make(chan struct{}),
	}
}

// specialTLS returns the configuration for the handshake of a challenge or of the web UI, and nil for all others.
func (e *Edge) specialTLS(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	config, err := e.challengeTLS(hello)
	if config != nil || err != nil || !e.isUIHost(hello.ServerName) {
		return config, err
	}
	// The UI gets no HTTP/2, with which a browser would stay for minutes at a node that has fallen silent.
	return &tls.Config{GetCertificate: e.certificateFor}, nil
}

// Accept implements net.Listener. It returns a *tls.Conn for clients that speak TLS.
func (l *clientListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.ready:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *clientListener) Close() error {
	l.close.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// run accepts connections until Close.
func (l *clientListener) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var waiting task.WaitGroup
	defer waiting.Wait()
	defer cancel()
	pause := backoff.New(5*time.Millisecond, time.Second)
	for {
		conn, err := l.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			// The error may be temporary, as when the process has too many open files.
			l.edge.cfg.Logger.Warn("cannot accept a connection", "error", err)
			if pause.Wait(ctx) != nil {
				return
			}
			continue
		}
		pause.Reset()
		tuneConn(conn)
		client := &clientConn{Conn: conn, raw: conn, stall: l.edge.cfg.Stall, idle: l.edge.clients.Member(conn)}
		client.idle.Join()
		waiting.Go(func() {
			stop := context.AfterFunc(ctx, func() { conn.Close() })
			defer stop()
			passed := false
			err := task.Protect(func() error {
				passed = l.prepare(ctx, client)
				return nil
			})
			if err != nil {
				l.edge.cfg.Logger.Error("cannot prepare a connection", "client", conn.RemoteAddr(), "error", err)
			}
			if !passed {
				client.idle.Leave()
				conn.Close()
			}
		})
	}
}

// prepare passes a connection on to the server once the client has sent something. It reports whether the
// server has taken the connection.
func (l *clientListener) prepare(ctx context.Context, c *clientConn) bool {
	remote, isTCP := c.raw.RemoteAddr().(*net.TCPAddr)
	if isTCP && l.edge.trusts(remote.AddrPort().Addr()) {
		c.Conn = proxyproto.NewConn(c.raw,
			proxyproto.WithPolicy(proxyproto.USE), proxyproto.SetReadHeaderTimeout(headerTimeout))
	}
	if c.SetReadDeadline(time.Now().Add(headerTimeout)) != nil {
		return false
	}
	if _, err := io.ReadFull(c.Conn, c.first[:]); err != nil {
		return false
	}
	c.unread = true
	if proxied, ok := c.Conn.(*proxyproto.Conn); ok {
		c.offloaded = offloaded(proxied.ProxyHeader())
	}
	if c.SetReadDeadline(time.Time{}) != nil {
		return false
	}
	l.edge.startup.await(ctx, l.holdUntil)
	var conn net.Conn = c
	if c.first[0] == handshakeRecord {
		conn = tls.Server(c, l.tls)
	}
	select {
	case l.ready <- conn:
		return true
	case <-l.closed:
		return false
	}
}
