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

// pinningClient tells the servers which certificate authority it pins, so that operators see who still
// needs an old one. It is not in package client, because the entrypoint does not need it.
type pinningClient struct {
	*client.Client
	pin string // fingerprint
}

// Conn returns the connection for generated service clients.
func (c *pinningClient) Conn() grpc.ClientConnInterface { return pinningConn{c.Client.Conn(), c.pin} }

type pinningConn struct {
	grpc.ClientConnInterface
	pin string
}

// Invoke implements grpc.ClientConnInterface.
func (c pinningConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(metadata.AppendToOutgoingContext(ctx, protocol.HeaderCA, c.pin), method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c pinningConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.ClientConnInterface.NewStream(metadata.AppendToOutgoingContext(ctx, protocol.HeaderCA, c.pin), desc, method, opts...)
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
