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

	"waypoint/test/must"
)

// Dial opens a connection from the laptop to an IP address and port.
func (l *Lab) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return l.dialFrom(ctx, "laptop", network, addr)
}

// Dialer returns the function Dial for a lab that the script "lab" has started in a directory.
func Dialer(dir string) DialFunc { return (&Lab{dir: dir}).Dial }

// DialAsStranger is like Dial for the host at StrangerAddr.
func (l *Lab) DialAsStranger(ctx context.Context, network, addr string) (net.Conn, error) {
	return l.dialFrom(ctx, "stranger", network, addr)
}

func (l *Lab) dialFrom(ctx context.Context, host, network, addr string) (conn net.Conn, err error) {
	// A name would be looked up and dialed on other threads, which are in the network of the real machine.
	if _, err := netip.ParseAddrPort(addr); err != nil {
		return nil, fmt.Errorf("dial from the %s: %w", host, err)
	}
	err = l.inNetwork(host, func() error {
		conn, err = (&net.Dialer{}).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// Listen opens a TCP port at LaptopAddr, for a server that runs in the test.
func (l *Lab) Listen() (listener net.Listener) {
	l.t.Helper()
	must.NoError(l.t, l.inNetwork("laptop", func() (err error) {
		listener, err = net.Listen("tcp", LaptopAddr+":0")
		return err
	}))
	return listener
}

// inNetwork calls a function on a thread that is in the network of a host. The sockets that it opens stay there.
func (l *Lab) inNetwork(host string, open func() error) error {
	pid, err := os.ReadFile(filepath.Join(l.dir, host+".pid"))
	if err != nil {
		return err
	}
	namespace, err := os.Open("/proc/" + strings.TrimSpace(string(pid)) + "/ns/net")
	if err != nil {
		return err
	}
	defer namespace.Close()

	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // it stays locked, so the thread ends with this goroutine
		err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			err = open()
		}
	}()
	<-done
	return err
}
