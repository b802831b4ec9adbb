package handoff_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/internal/handoff"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const patience = 20 * time.Second

// unixPair returns the two ends of a connection between a sender and a receiver.
func unixPair(t *testing.T) (sender, receiver *net.UnixConn) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	must.NoError(t, err)
	open := func(fd int) *net.UnixConn {
		file := os.NewFile(uintptr(fd), "pair")
		defer file.Close()
		conn, err := net.FileConn(file)
		must.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn.(*net.UnixConn)
	}
	return open(fds[0]), open(fds[1])
}

// tcpPair returns the two ends of a connection to an app.
func tcpPair(t *testing.T) (client *net.TCPConn, app net.Conn) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must.NoError(t, err)
	defer listener.Close()
	client, err = net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	must.NoError(t, err)
	app, err = listener.Accept()
	must.NoError(t, err)
	t.Cleanup(func() { client.Close(); app.Close() })
	return client, app
}

// hand passes a connection on, and returns what each side has got.
func hand(t *testing.T, conn *net.TCPConn, message string, accept bool) (got net.Conn, sendErr, receiveErr error) {
	sender, receiver := unixPair(t)
	sent := make(chan error, 1)
	go func() { sent <- handoff.Send(sender, []byte(message), conn) }()
	received := make([]byte, len("ticket"))
	got, receiveErr = handoff.Receive(receiver, received, func() bool { return accept && string(received) == message })
	must.NoError(t, handoff.Close(receiver))
	return got, <-sent, receiveErr
}

// promptly fails the test if a call does not return.
func promptly(t *testing.T, what string, call func()) {
	t.Helper()
	returned := make(chan struct{})
	go func() { defer close(returned); call() }()
	select {
	case <-returned:
	case <-time.After(wait.Scaled(patience)):
		t.Fatalf("%s has not returned", what)
	}
}

func control(t *testing.T, conn *net.TCPConn, use func(fd int) error) {
	raw, err := conn.SyscallConn()
	must.NoError(t, err)
	must.NoError(t, raw.Control(func(fd uintptr) { must.NoError(t, use(int(fd))) }))
}

// fill writes until the other side has no more room.
func fill(t *testing.T, conn net.Conn) {
	must.NoError(t, conn.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
	var err error
	for block := make([]byte, 1<<20); err == nil; {
		_, err = conn.Write(block)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error(err)
	}
}

func TestAReceivedConnectionIsNotProbed(t *testing.T) {
	client, _ := tcpPair(t)
	got, sendErr, receiveErr := hand(t, client, "ticket", true)
	must.NoError(t, errors.Join(sendErr, receiveErr))
	defer got.Close()
	control(t, client, func(fd int) error {
		probed, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE)
		if probed != 0 {
			t.Error("the socket sends probes")
		}
		return err
	})
}

func TestAConnectionWorksWithoutItsSender(t *testing.T) {
	client, app := tcpPair(t)
	conn, sendErr, receiveErr := hand(t, client, "ticket", true)
	must.NoError(t, errors.Join(sendErr, receiveErr, client.Close()))
	defer conn.Close()

	text := bytes.Repeat([]byte("0123456789"), 1<<20)
	go func() {
		_, _ = conn.Write(text)
		_ = conn.(interface{ CloseWrite() error }).CloseWrite()
	}()
	go func() {
		_, _ = io.Copy(app, app)
		app.Close()
	}()
	echo, err := io.ReadAll(conn)
	if err != nil || !bytes.Equal(echo, text) {
		t.Errorf("got %d of %d bytes: %v", len(echo), len(text), err)
	}
}

func TestTheSenderHearsOfARefusal(t *testing.T) {
	client, _ := tcpPair(t)
	for message, accept := range map[string]bool{"ticket": false, "short": true, "too long": true} {
		conn, sendErr, receiveErr := hand(t, client, message, accept)
		if conn != nil || sendErr == nil || receiveErr == nil {
			t.Errorf("%q: the sender has got %v, and the receiver %v", message, sendErr, receiveErr)
		}
	}
}

func TestOnlyOneTCPConnectionIsAccepted(t *testing.T) {
	tcp, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must.NoError(t, err)
	defer unix.Close(tcp)
	udp, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	must.NoError(t, err)
	defer unix.Close(udp)
	reader, writer, err := os.Pipe()
	must.NoError(t, err)
	defer reader.Close()
	pipe := int(writer.Fd())
	for _, fds := range [][]int{nil, {udp}, {pipe}, {tcp, pipe}, {tcp, pipe, pipe, pipe}} {
		sender, receiver := unixPair(t)
		_, _, err := sender.WriteMsgUnix([]byte("ticket"), unix.UnixRights(fds...), nil)
		must.NoError(t, err)
		if _, err := handoff.Receive(receiver, make([]byte, 6), func() bool { return true }); err == nil {
			t.Errorf("the descriptors %v were accepted", fds)
		}
	}
	writer.Close()
	promptly(t, "a read from the pipe, of which the receiver must keep nothing", func() { _, _ = io.ReadAll(reader) })
}

func TestTheSenderCannotHoldAThreadOfTheReceiver(t *testing.T) {
	client, _ := tcpPair(t)
	conn, sendErr, receiveErr := hand(t, client, "ticket", true)
	must.NoError(t, errors.Join(sendErr, receiveErr))
	control(t, client, func(fd int) error { return unix.SetNonblock(fd, false) })
	must.NoError(t, client.SetLinger(3600))
	must.NoError(t, client.Close())

	must.NoError(t, conn.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	promptly(t, "Read", func() {
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error(err)
		}
	})
	promptly(t, "Write", func() { fill(t, conn) })
	promptly(t, "Close", func() { conn.Close() })
}

func TestASocketThatWasNotAskedForCannotHoldAThread(t *testing.T) {
	sender, receiver := unixPair(t)
	for range 2 {
		client, _ := tcpPair(t)
		fill(t, client)
		must.NoError(t, client.SetLinger(3600))
		control(t, client, func(fd int) error {
			_, _, err := sender.WriteMsgUnix([]byte("wrong"), unix.UnixRights(fd), nil)
			return err
		})
		must.NoError(t, client.Close())
	}
	promptly(t, "Receive", func() { _, _ = handoff.Receive(receiver, make([]byte, 6), nil) })
	promptly(t, "Close", func() { _ = handoff.Close(receiver) })
}
