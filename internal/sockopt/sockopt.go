// Package sockopt sets options of TCP connections, with or without TLS. A system that lacks one only
// makes transfers slower, or notices a lost machine later.
package sockopt

import (
	"crypto/tls"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"waypoint/protocol"
)

// Probe makes the kernel end a connection without traffic soon after the other machine is lost.
func Probe(conn net.Conn) {
	if tcp, ok := withoutTLS(conn).(interface {
		SetKeepAliveConfig(config net.KeepAliveConfig) error
	}); ok {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{
			Enable: true, Idle: protocol.ProbeIdle, Interval: protocol.ProbeInterval,
			Count: int((protocol.ProbeTimeout - protocol.ProbeIdle) / protocol.ProbeInterval),
		})
	}
}

// LimitUnsent bounds what the kernel keeps until the other side has room for it, in bytes.
func LimitUnsent(conn net.Conn, limit int) { set(conn, unix.TCP_NOTSENT_LOWAT, limit) }

// Readable reports whether the kernel has data, the end or an error for the next Read. It does not wait.
func Readable(conn net.Conn) (readable bool) {
	control(conn, func(fd uintptr) {
		for {
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			readable = n > 0
			if err != unix.EINTR {
				return
			}
		}
	})
	return readable
}

func withoutTLS(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}

func set(conn net.Conn, option, value int) {
	control(conn, func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, option, value) })
}

// control calls use with the socket of an open connection, if it has one.
func control(conn net.Conn, use func(fd uintptr)) {
	socket, ok := withoutTLS(conn).(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(use)
	}
}
