package tunnel_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/entrypointpb"
	entrypoint "waypoint/entrypoint/tunnel"
	"waypoint/internal/handoff"
	"waypoint/internal/loopback"
	"waypoint/internal/splice"
	"waypoint/internal/wait"
	"waypoint/rpc/session/tunnel"
	"waypoint/test/must"
)

// handoffFixture returns a fixture whose instance has a directory for sockets, that directory, and the app's port.
func handoffFixture(t *testing.T) (f *fixture, dir string, port uint32) {
	dir, err := os.MkdirTemp("", "sockets") // The path of a socket must be short.
	must.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	f = newFixture(t)
	dialNode := func(ctx context.Context, addr, alpn string) (splice.Conn, error) { return dial(ctx, addr, alpn) }
	f.instance = entrypoint.New(dialNode, entrypoint.Options{Sockets: dir}, hclog.NewNullLogger())
	port = app(t)
	f.instance.SetPort(port)
	return f, dir, port
}

// takeHandoffs lets the edge listen in a directory until the function that it returns is called.
func (f *fixture) takeHandoffs(dir string) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); f.edge.RunHandoff(ctx, dir) }()
	wait.For(f.t, patience, "a socket for all users", func() bool {
		info, err := os.Stat(handoff.SocketOf(dir, "edge"))
		return err == nil && info.Mode() == os.ModeSocket|0o666
	})
	stop = func() { cancel(); <-ended }
	f.t.Cleanup(stop)
	return stop
}

// wantTunnel connects to a port, and checks that the app answers, through a tunnel or without one.
func (f *fixture) wantTunnel(port uint32, want bool) {
	f.t.Helper()
	conn, err := f.edge.Connect(f.t.Context(), instanceRow("i1"), port)
	must.NoError(f.t, err)
	if _, isTunnel := conn.(*tls.Conn); isTunnel != want {
		f.t.Errorf("the connection is a %T", conn)
	}
	if got := converse(f.t, conn, "hello"); got != "HELLO" {
		f.t.Errorf("got %q", got)
	}
}

func TestAContainerNeedsNoTunnelWhileItsNodeHasASocket(t *testing.T) {
	f, dir, port := handoffFixture(t)
	f.wantTunnel(0, true)
	for range 2 {
		// A node that is killed leaves a file.
		must.NoError(t, os.WriteFile(handoff.SocketOf(dir, "edge"), nil, 0o600))
		f.wantTunnel(0, true)
		stop := f.takeHandoffs(dir)
		f.wantTunnel(0, false)
		f.wantTunnel(port, true)
		stop()
		f.wantTunnel(0, true)
	}
}

func TestAContainerSaysThatItsPortIsClosed(t *testing.T) {
	f, dir, _ := handoffFixture(t)
	f.takeHandoffs(dir)
	f.instance.SetPort(0)
	if _, err := f.edge.Connect(t.Context(), instanceRow("i1"), 0); !errors.As(err, new(*tunnel.RefusedError)) {
		t.Error(err)
	}
}

func TestAConnectionIsTakenOnlyWithItsTicket(t *testing.T) {
	f, dir, port := handoffFixture(t)
	f.takeHandoffs(dir)
	wantRefusal := func(ticket []byte) {
		node, err := net.DialUnix(handoff.Network, nil, &net.UnixAddr{Name: handoff.SocketOf(dir, "edge")})
		must.NoError(t, err)
		defer node.Close()
		conn, err := loopback.Dial(t.Context(), port)
		must.NoError(t, err)
		defer conn.Close()
		if handoff.Send(node, ticket, conn) == nil {
			t.Errorf("the ticket %q was accepted", ticket)
		}
	}
	var used []byte
	f.change = func(order *entrypointpb.Connect) {
		used = order.GetTicket()
		wantRefusal(make([]byte, len(used)))
		wantRefusal(used[1:])
	}
	f.wantTunnel(0, false)
	wantRefusal(used)
}
