//go:build linux

package hosts

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// Dial opens a connection from the laptop to an IP address and port.
func (l *Lab) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return l.dialFrom(ctx, "laptop", network, addr)
}

// DialAsStranger is like Dial for the host at StrangerAddr.
func (l *Lab) DialAsStranger(ctx context.Context, network, addr string) (net.Conn, error) {
	return l.dialFrom(ctx, "stranger", network, addr)
}

func (l *Lab) dialFrom(ctx context.Context, host, network, addr string) (conn net.Conn, err error) {
	// A name would be looked up and dialed on other threads, which are in the network of the real machine.
	if _, err := netip.ParseAddrPort(addr); err != nil {
		return nil, fmt.Errorf("dial from the %s: %w", host, err)
	}
	pid, err := os.ReadFile(filepath.Join(l.dir, host+".pid"))
	if err != nil {
		return nil, err
	}
	namespace, err := os.Open("/proc/" + strings.TrimSpace(string(pid)) + "/ns/net")
	if err != nil {
		return nil, err
	}
	defer namespace.Close()

	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // it stays locked, so the thread ends with this goroutine
		err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			conn, err = (&net.Dialer{}).DialContext(ctx, network, addr)
		}
	}()
	<-done
	return conn, err
}
