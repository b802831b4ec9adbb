package splice

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// pair returns both ends of a TCP connection.
func pair(t *testing.T) (near, far *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	must.NoError(t, err)
	accepted, err := l.Accept()
	must.NoError(t, err)
	t.Cleanup(func() { dialed.Close(); accepted.Close() })
	return dialed.(*net.TCPConn), accepted.(*net.TCPConn)
}

func join(t *testing.T) (client, server *net.TCPConn, joined <-chan struct{}) {
	t.Helper()
	client, a := pair(t)
	server, b := pair(t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		Join(a, b)
	}()
	return client, server, done
}

func await(t *testing.T, joined <-chan struct{}) {
	t.Helper()
	select {
	case <-joined:
	case <-time.After(wait.Scaled(10 * time.Second)):
		t.Fatal("Join has not returned")
	}
}

func TestOneDirectionGoesOnAfterTheOtherHasEnded(t *testing.T) {
	client, server, joined := join(t)
	request := make([]byte, 300<<10)
	_, _ = rand.Read(request) // never fails
	go func() {
		_, _ = client.Write(request) // checked by what the server gets
		_ = client.CloseWrite()
	}()
	got, err := io.ReadAll(server)
	if err != nil || !bytes.Equal(got, request) {
		t.Fatalf("the server got %d bytes, %v", len(got), err)
	}
	if _, err := server.Write([]byte("answer")); err != nil {
		t.Fatal(err)
	}
	server.Close()
	if got, err := io.ReadAll(client); err != nil || string(got) != "answer" {
		t.Fatalf("the client got %q, %v", got, err)
	}
	await(t, joined)
}

func TestAFailureEndsBothDirections(t *testing.T) {
	client, server, joined := join(t)
	must.NoError(t, server.SetLinger(0)) // closing it resets the connection
	server.Close()
	must.NoError(t, client.SetReadDeadline(time.Now().Add(wait.Scaled(10*time.Second))))
	if _, err := io.ReadAll(client); os.IsTimeout(err) {
		t.Fatal("the client's connection is still open")
	}
	await(t, joined)
}
