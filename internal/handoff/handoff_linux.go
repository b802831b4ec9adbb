package handoff

import (
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Send passes a message and a connection to the receiver, and returns nil when the receiver has accepted them. The
// caller must then close its own conn without using it. After an error, the receiver may have the connection too.
func Send(to *net.UnixConn, message []byte, conn *net.TCPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	err = raw.Control(func(fd uintptr) { _, _, sendErr = to.WriteMsgUnix(message, unix.UnixRights(int(fd)), nil) })
	if err := errors.Join(err, sendErr); err != nil {
		return err
	}
	_, err = to.Read(make([]byte, 1))
	return err
}

// Receive fills message with a message of exactly that length, and returns the connection that came with it. It calls
// accept when both are in order, and fails if accept returns false. The caller must close from with Close.
func Receive(from *net.UnixConn, message []byte, accept func() bool) (net.Conn, error) {
	fds, err := receiveMessage(from, message)
	defer func() {
		for _, fd := range fds {
			withoutLinger(func() { unix.Close(fd) })
		}
	}()
	if err != nil {
		return nil, err
	}
	if len(fds) != 1 || !isTCP(fds[0]) {
		return nil, errors.New("the message has not come with one TCP connection")
	}
	conn, err := newConn(fds[0])
	if err != nil {
		return nil, err
	}
	if !accept() {
		conn.Close()
		return nil, errors.New("the message was not accepted")
	}
	_, _ = from.Write([]byte{1}) // The connection works without its sender.
	return conn, nil
}

// Close closes a connection on which Receive was called. That also closes the sockets in messages that were not read.
func Close(from *net.UnixConn) error { return closeSocket(from) }

// receiveMessage returns the descriptors that have come with the message, also after an error.
func receiveMessage(from *net.UnixConn, message []byte) (fds []int, err error) {
	raw, err := from.SyscallConn()
	if err != nil {
		return nil, err
	}
	control := make([]byte, unix.CmsgSpace(4))
	var length, controlLength, flags int
	var receiveErr error
	err = raw.Read(func(fd uintptr) bool {
		// The kernel closes the descriptors for which there is no room.
		withoutLinger(func() {
			const options = unix.MSG_DONTWAIT | unix.MSG_CMSG_CLOEXEC
			length, controlLength, flags, _, receiveErr = unix.Recvmsg(int(fd), message, control, options)
		})
		return receiveErr != unix.EAGAIN
	})
	if err := errors.Join(err, receiveErr); err != nil {
		return nil, err
	}
	parts, err := unix.ParseSocketControlMessage(control[:controlLength])
	if err == nil && len(parts) > 0 {
		fds, err = unix.ParseUnixRights(&parts[0])
	}
	if err == nil && (length != len(message) || flags&unix.MSG_TRUNC != 0) {
		err = fmt.Errorf("the message does not have %d bytes", len(message))
	}
	return fds, err
}

func isTCP(fd int) bool {
	kind, kindErr := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	protocol, protocolErr := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
	return kindErr == nil && protocolErr == nil && kind == unix.SOCK_STREAM && protocol == unix.IPPROTO_TCP
}

// newConn returns a connection with a descriptor of its own.
func newConn(fd int) (*conn, error) {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(own), "connection")
	defer file.Close()
	opened, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	tcp, ok := opened.(*net.TCPConn)
	if !ok {
		opened.Close()
		return nil, fmt.Errorf("the connection is a %T", opened)
	}
	// FileConn has switched on probes. Package loopback says why a connection to an app must have none.
	probeErr := tcp.SetKeepAlive(false)
	raw, err := tcp.SyscallConn()
	if err := errors.Join(probeErr, err); err != nil {
		tcp.Close()
		return nil, err
	}
	return &conn{socket: tcp, raw: raw}, nil
}
