package pki

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/backoff"
	"waypoint/internal/connlimit"
	"waypoint/internal/task"
)

const (
	// handshakeTimeout limits the time from accept until a server takes a connection.
	handshakeTimeout = 10 * time.Second
	// maxPending limits the unauthenticated connections. The oldest is closed to make room for a new
	// connection, so that they cannot lock others out.
	maxPending = 1024
)

// Listener is the shared port: it does the TLS handshakes and passes each connection
// to the server of its protocol.
type Listener struct {
	tcp      net.Listener
	identity *Identity
	config   *tls.Config
	logger   hclog.Logger
	grpc     *queue
	raft     *queue
	data     *queue
	admit    func(tls.ConnectionState) bool

	pending connlimit.Set // unauthenticated connections
	nodes   nodeConns
	serving sync.WaitGroup
}

// Listen opens the port. Raft connections are accepted only if admit returns true
// for their state. Nothing is accepted before Run.
func Listen(
	addr string, identity *Identity, admit func(tls.ConnectionState) bool, logger hclog.Logger,
) (*Listener, error) {
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listen for the API on %s: %w", addr, err)
	}
	l := &Listener{
		tcp:      tcp,
		identity: identity,
		config:   identity.Server(),
		logger:   logger,
		grpc:     newQueue(tcp.Addr()),
		raft:     newQueue(tcp.Addr()),
		data:     newQueue(tcp.Addr()),
		admit:    admit,
	}
	l.pending.SetLimit(maxPending)
	return l, nil
}

// Addr returns the bound address.
func (l *Listener) Addr() net.Addr { return l.tcp.Addr() }

// GRPC returns the connections that speak HTTP/2, with the handshake done. They
// are for a server with ServerCredentials.
func (l *Listener) GRPC() net.Listener { return l.grpc }

// Raft returns the connections of Raft peers.
func (l *Listener) Raft() <-chan net.Conn { return l.raft.conns }

// AcceptData returns the next data connection. Until release is called, it is one of the
// unauthenticated connections, of which the oldest is closed for a new one. The caller
// must call release when the other side has shown a valid ticket, or has been refused.
func (l *Listener) AcceptData() (conn *tls.Conn, release func(), err error) {
	accepted, err := l.data.Accept()
	if err != nil {
		return nil, nil, err
	}
	c := accepted.(*dataConn)
	return c.Conn, func() { c.entry.Leave() }, nil
}

// dataConn is a data connection on its way to AcceptData.
type dataConn struct {
	*tls.Conn
	entry *connlimit.Member
}

// Run accepts connections until Close, or until ctx ends.
func (l *Listener) Run(ctx context.Context) error {
	defer l.serving.Wait()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	pause := backoff.New(5*time.Millisecond, time.Second)
	for {
		conn, err := l.tcp.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			// The cause is temporary, such as too many open files.
			l.logger.Warn("accept failed", "error", err)
			if pause.Wait(ctx) != nil {
				return nil
			}
			continue
		}
		pause.Reset()
		if entry := l.pending.Member(conn); entry.Join() {
			l.serving.Go(func() { l.serve(conn, entry) })
		}
	}
}

// serve passes a connection to its server, or closes it.
func (l *Listener) serve(conn net.Conn, entry *connlimit.Member) {
	passed := false
	err := task.Protect(func() error {
		passed = l.handOver(conn, entry)
		return nil
	})
	if err != nil {
		l.logger.Error("handshake failed", "remote", conn.RemoteAddr(), "error", err)
	}
	if !passed {
		conn.Close()
		entry.Leave()
	}
}

// handOver does the TLS handshake, and reports whether a server has taken the connection.
func (l *Listener) handOver(conn net.Conn, entry *connlimit.Member) bool {
	deadline := time.NewTimer(handshakeTimeout)
	defer deadline.Stop()
	conn.SetDeadline(time.Now().Add(handshakeTimeout))
	secure := tls.Server(conn, l.config)
	if err := secure.Handshake(); err != nil {
		l.logger.Debug("handshake failed", "remote", conn.RemoteAddr(), "error", err)
		return false
	}
	conn.SetDeadline(time.Time{})
	state := secure.ConnectionState()
	switch target := l.route(state); target {
	case nil:
		return false
	case l.raft:
		entry.Leave() // The connection is authenticated, so it no longer counts as pending.
		return target.put(secure, deadline.C)
	case l.data:
		return target.put(&dataConn{secure, entry}, deadline.C)
	default:
		c := &unauthenticatedConn{Conn: secure, entry: entry}
		if _, ok := l.identity.Peer(state); ok {
			c.nodes = &l.nodes
			l.nodes.add(c)
			AuthInfo{conn: c}.SetAuthenticated()
		}
		return target.put(c, deadline.C)
	}
}

// route returns the queue of a connection's server, or nil.
func (l *Listener) route(state tls.ConnectionState) *queue {
	switch state.NegotiatedProtocol {
	case ALPNGRPC:
		return l.grpc
	case ALPNRaft:
		if l.admit(state) {
			return l.raft
		}
		l.logger.Warn("refused a Raft connection of a node that is not a member")
	case ALPNData:
		return l.data
	}
	return nil
}

// Close stops accepting and closes the pending connections.
func (l *Listener) Close() error {
	err := l.tcp.Close()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	l.grpc.Close()
	l.raft.Close()
	l.data.Close()
	l.pending.Close()
	return err
}

// queue passes connections to one server.
type queue struct {
	addr  net.Addr
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func newQueue(addr net.Addr) *queue {
	return &queue{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// put reports whether the server took the connection in time.
func (q *queue) put(conn net.Conn, timeout <-chan time.Time) bool {
	select {
	case q.conns <- conn:
		return true
	case <-timeout:
	case <-q.done:
	}
	return false
}

// Accept implements net.Listener.
func (q *queue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. The listener's other queues stay open.
func (q *queue) Close() error {
	q.once.Do(func() { close(q.done) })
	return nil
}

// Addr implements net.Listener.
func (q *queue) Addr() net.Addr { return q.addr }

var _ net.Listener = (*queue)(nil)
