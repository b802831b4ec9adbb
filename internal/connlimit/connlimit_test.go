package connlimit_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"waypoint/internal/connlimit"
	"waypoint/test/must"
)

// dial connects to the listener and returns both ends.
func dial(t *testing.T, l net.Listener) (client, server net.Conn) {
	t.Helper()
	client, err := net.Dial("tcp", l.Addr().String())
	must.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return client, server
}

// isOpen reports whether the connection is still open after some time. The other side sends
// nothing on it.
func isOpen(t *testing.T, c net.Conn, patience time.Duration) bool {
	t.Helper()
	must.NoError(t, c.SetReadDeadline(time.Now().Add(patience)))
	_, err := c.Read(make([]byte, 1))
	if err == nil || !errors.Is(err, io.EOF) && !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read: %v", err)
	}
	return errors.Is(err, os.ErrDeadlineExceeded)
}

func TestNewConnectionReplacesTheOldest(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer inner.Close()
	l := connlimit.Listen(inner, &http.Server{}, 2)
	first, _ := dial(t, l)
	second, secondServer := dial(t, l)
	third, _ := dial(t, l)
	if isOpen(t, first, time.Minute) {
		t.Error("the oldest of three connections is open, the limit is 2")
	}
	must.NoError(t, secondServer.Close())
	if isOpen(t, second, time.Minute) {
		t.Error("a closed connection is open")
	}
	// There is room again, so nothing is closed.
	fourth, _ := dial(t, l)
	if !isOpen(t, third, 50*time.Millisecond) || !isOpen(t, fourth, time.Millisecond) {
		t.Error("a connection was closed although there was room")
	}
}

// A released connection counts again when its answer has ended.
func TestOnlyRequestsInProgressAreReleased(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	goOn := make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		connlimit.Release(r.Context())
		_ = http.NewResponseController(w).Flush()
		<-goOn
	})}
	defer server.Close()
	go func() { _ = server.Serve(connlimit.Listen(inner, server, 1)) }()
	dial := func() net.Conn {
		t.Helper()
		conn, err := net.Dial("tcp", inner.Addr().String())
		must.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	busy := dial()
	if _, err := io.WriteString(busy, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	answer, err := http.ReadResponse(bufio.NewReader(busy), nil)
	must.NoError(t, err)
	first, second := dial(), dial()
	if isOpen(t, first, time.Minute) {
		t.Error("two silent connections are open, the limit is 1")
	}
	close(goOn)
	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		t.Errorf("the answer was cut: %v", err)
	}
	if isOpen(t, second, time.Minute) {
		t.Error("an idle connection does not count")
	}
}
