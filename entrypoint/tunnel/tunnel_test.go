package tunnel

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/entrypointpb"
	"waypoint/internal/splice"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/test/must"
)

// listen returns a port that accepts connections until the test ends.
func listen(t *testing.T) uint32 {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return uint32(l.Addr().(*net.TCPAddr).Port)
}

// pipe is a connection to a node.
type pipe struct{ net.Conn }

// CloseWrite implements splice.Conn.
func (p pipe) CloseWrite() error { return p.Close() }

func TestOnlyTheOwnPortIsOpenIfOthersAreDisabled(t *testing.T) {
	own, other := listen(t), listen(t)
	for _, tt := range []struct {
		ownPort bool
		port    uint32
		refused string
	}{
		{false, 0, ""},
		{false, own, ""},
		{false, other, ""},
		{true, 0, ""},
		{true, own, ""},
		{true, other, "is closed by WAYPOINT_ENTRYPOINT_DISABLE_EXEC"},
	} {
		node, end := net.Pipe()
		tunnels := New(func(context.Context, string, string) (splice.Conn, error) { return pipe{end}, nil }, Options{OwnPort: tt.ownPort}, hclog.NewNullLogger())
		tunnels.SetPort(own)
		ctx, cancel := context.WithCancel(t.Context())
		tunnels.Open(ctx, &entrypointpb.Connect{Port: tt.port}, "")
		must.NoError(t, node.SetDeadline(time.Now().Add(wait.Scaled(10*time.Second))))
		var hello entrypointpb.DataHello
		must.NoError(t, protocol.ReadDataHello(node, &hello))
		if got := hello.GetRefused(); !strings.Contains(got, tt.refused) || (got == "") != (tt.refused == "") {
			t.Errorf("port %d with ownPort %t: refused %q, want %q", tt.port, tt.ownPort, got, tt.refused)
		}
		cancel()
		tunnels.Wait()
		node.Close()
	}
}
