package cli

import (
	"context"
	"encoding/pem"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"waypoint/protocol"
)

// headerConn records the pins that calls carry.
type headerConn struct{ pins []string }

func (c *headerConn) note(ctx context.Context) {
	headers, _ := metadata.FromOutgoingContext(ctx)
	c.pins = append(c.pins, headers.Get(protocol.HeaderCA)...)
}

func (c *headerConn) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	c.note(ctx)
	return nil
}

func (c *headerConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	c.note(ctx)
	return nil, nil
}

func TestCallsSayWhichAuthorityTheyPin(t *testing.T) {
	want := protocol.Fingerprint([]byte("ca"))
	digits := strings.TrimPrefix(want, "sha256:")
	for _, ca := range []string{
		want, " sha256:" + strings.ToUpper(digits[:2]+":"+digits[2:]) + "\n",
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("ca")})),
	} {
		headers := &headerConn{}
		conn := pinningConn{headers, CAFingerprint(ca)}
		_ = conn.Invoke(t.Context(), "", nil, nil)
		_, _ = conn.NewStream(t.Context(), nil, "")
		if len(headers.pins) != 2 || headers.pins[0] != want || headers.pins[1] != want {
			t.Errorf("with %q the calls say %q", ca, headers.pins)
		}
	}
}
