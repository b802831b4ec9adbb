package cli

import (
	"context"
	"encoding/pem"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"waypoint/client"
	"waypoint/protocol"
)

// pinningClient tells the servers which certificate authority it pins, so that operators see which clients still need
// an old authority. It is not in package client, because the entrypoint does not need it.
type pinningClient struct {
	*client.Client
	pin string // the fingerprint of the certificate authority
}

// Conn returns the connection for generated service clients.
func (c *pinningClient) Conn() grpc.ClientConnInterface { return pinningConn{c.Client.Conn(), c.pin} }

type pinningConn struct {
	grpc.ClientConnInterface
	pin string
}

// Invoke implements grpc.ClientConnInterface.
func (c pinningConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderCA, c.pin)
	return c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c pinningConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderCA, c.pin)
	return c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
}

// CAFingerprint returns the fingerprint of a certificate authority that is given as in client.Config.
func CAFingerprint(ca string) string {
	ca = strings.TrimSpace(ca)
	if digits, ok := strings.CutPrefix(ca, "sha256:"); ok {
		return "sha256:" + strings.ToLower(strings.ReplaceAll(digits, ":", ""))
	}
	if block, _ := pem.Decode([]byte(ca)); block != nil {
		return protocol.Fingerprint(block.Bytes)
	}
	return ""
}
