//go:build !linux

package handoff

import (
	"errors"
	"net"
)

// Send fails, because only Linux can hand a connection off.
func Send(*net.UnixConn, []byte, *net.TCPConn) error { return errors.ErrUnsupported }

// Receive fails, because only Linux can hand a connection off.
func Receive(*net.UnixConn, []byte, func() bool) (net.Conn, error) { return nil, errors.ErrUnsupported }

// Close closes a connection on which Receive was called.
func Close(from *net.UnixConn) error { return from.Close() }
