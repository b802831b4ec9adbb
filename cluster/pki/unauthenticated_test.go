package pki

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// acceptor is a listener whose connections are all accepted, and the configuration of
// its clients.
type acceptor struct {
	*Listener
	config   *tls.Config
	accepted chan AuthInfo
}

func acceptAll(t *testing.T) *acceptor {
	t.Helper()
	ca := authority(t)
	l := listen(t, identity(t, ca, "a"))
	config := pinned(t, ca)
	a := &acceptor{Listener: l, config: config, accepted: make(chan AuthInfo, 2*maxPending)}
	go func() {
		for {
			conn, err := l.GRPC().Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { conn.Close() })
			_, info, err := ServerCredentials().ServerHandshake(conn)
			if err != nil {
				t.Error(err)
				return
			}
			a.accepted <- info.(AuthInfo)
		}
	}()
	return a
}

func (a *acceptor) connect(t *testing.T) (net.Conn, AuthInfo) {
	t.Helper()
	conn := connect(t, a.Listener, a.config)
	return conn, <-a.accepted
}

// ended reports whether the other side has closed the connection.
func ended(conn net.Conn) bool {
	conn.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := conn.Read(make([]byte, 1))
	timeout := net.Error(nil)
	return err != nil && !(errors.As(err, &timeout) && timeout.Timeout())
}

func TestOldestUnauthenticatedConnectionIsClosed(t *testing.T) {
	a := acceptAll(t)
	first, _ := a.connect(t)
	second, info := a.connect(t)
	info.SetAuthenticated()
	info.SetAuthenticated()
	if n := a.pending.Len(); n != 1 {
		t.Fatalf("%d connections are pending", n)
	}
	for range maxPending {
		conn, err := net.Dial("tcp", a.Addr().String())
		must.NoError(t, err)
		defer conn.Close()
	}
	wait.For(t, 10*time.Second, "the oldest connection to be closed", func() bool { return ended(first) })
	if ended(second) {
		t.Error("an authenticated connection was closed")
	}
}

func TestClosedConnectionIsNotPending(t *testing.T) {
	a := acceptAll(t)
	_, info := a.connect(t)
	info.conn.Close()
	if n := a.pending.Len(); n != 0 {
		t.Errorf("%d connections are pending", n)
	}
}

func TestUnauthenticatedCallsAreLimited(t *testing.T) {
	a := acceptAll(t)
	conn, info := a.connect(t)
	var end func()
	for range maxCalls {
		var ok bool
		if end, ok = info.BeginCall(); !ok || end == nil {
			t.Fatal("refused")
		}
	}
	end()
	if end, ok := info.BeginCall(); !ok || end == nil {
		t.Fatal("refused although one has ended")
	}
	if _, ok := info.BeginCall(); ok {
		t.Error("a call over the limit was accepted")
	}
	wait.For(t, 10*time.Second, "the connection's end", func() bool { return ended(conn) })

	_, info = a.connect(t)
	info.SetAuthenticated()
	for range 10 * maxCalls {
		if end, ok := info.BeginCall(); !ok || end != nil {
			t.Fatal("calls of an authenticated caller are counted")
		}
	}
}

func TestUnauthenticatedBytesAreLimited(t *testing.T) {
	a := acceptAll(t)
	conn, info := a.connect(t)
	known, friend := a.connect(t)
	friend.SetAuthenticated()
	for _, c := range []net.Conn{conn, known} {
		go func() { _, _ = c.Write(make([]byte, 2*maxBytes)) }()
	}
	n, err := io.Copy(io.Discard, info.conn)
	if !errors.Is(err, errTooManyBytes) || n > maxBytes {
		t.Errorf("%d bytes of an unauthenticated caller were read: %v", n, err)
	}
	if _, err := io.CopyN(io.Discard, friend.conn, 2*maxBytes); err != nil {
		t.Errorf("bytes of an authenticated caller: %v", err)
	}
}

func TestNodeCertificateAuthenticates(t *testing.T) {
	ca := authority(t)
	l := listen(t, identity(t, ca, "a"))
	go func() {
		if err := dial(l, identity(t, ca, "b").Client("a", ALPNGRPC)); err != nil {
			t.Error(err)
		}
	}()
	conn, err := l.GRPC().Accept()
	must.NoError(t, err)
	defer conn.Close()
	if !conn.(*unauthenticatedConn).authenticated.Load() {
		t.Error("the connection is not authenticated")
	}
}
