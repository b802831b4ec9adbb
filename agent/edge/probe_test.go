package edge

import (
	"context"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/api/deploymentpb"
	"waypoint/internal/loopback"
	"waypoint/test/must"
)

// A probe on a connection that Apache has not accepted yet would delay the first request by half a minute.
func TestDirectConnectionsAreNotProbed(t *testing.T) {
	app, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must.NoError(t, err)
	defer app.Close()
	d := dialer{cfg: &Config{Connect: func(ctx context.Context, _ *deploymentpb.Instance, _ uint32) (net.Conn, error) {
		return loopback.Dial(ctx, uint32(app.Addr().(*net.TCPAddr).Port))
	}}}
	conn, err := d.dial(t.Context(), &backend{dials: make(chan struct{}, 1)}, nil)
	must.NoError(t, err)
	defer conn.Close()

	raw, err := conn.(*net.TCPConn).SyscallConn()
	must.NoError(t, err)
	must.NoError(t, raw.Control(func(fd uintptr) {
		probed, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE)
		if probed != 0 || err != nil {
			t.Errorf("SO_KEEPALIVE is %d (%v), want 0", probed, err)
		}
	}))
}
