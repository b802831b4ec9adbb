package agent

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"waypoint/client"
)

// uiConn is the web UI's connection to its node. The UI calls the API as a user's program does, so the
// client may use another node when this node sends it away.
type uiConn struct {
	addr string        // the address of this node's API
	ca   func() string // returns the fingerprint of the cluster's certificate authority, which can be replaced

	mu     sync.Mutex
	pinned string // the fingerprint that client pins
	client *client.Client
}

// conn returns a connection that pins the current certificate authority. When the authority has been
// replaced, conn closes the previous client, which ends its streams.
func (c *uiConn) conn() (grpc.ClientConnInterface, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ca := c.ca(); c.client == nil || c.pinned != ca {
		next, err := client.New(client.Config{Addrs: []string{c.addr}, CA: ca})
		if err != nil {
			return nil, err
		}
		_ = c.close() // The streams of the old client report their own errors.
		c.client = next
		c.pinned = ca
	}
	return c.client.Conn(), nil
}

// close ends the running calls. The caller holds mu, or knows that no more calls are made.
func (c *uiConn) close() error {
	if c.client == nil {
		return nil
	}
	return c.client.Close()
}

// Invoke implements grpc.ClientConnInterface.
func (c *uiConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	conn, err := c.conn()
	if err != nil {
		return err
	}
	return conn.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c *uiConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	conn, err := c.conn()
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, opts...)
}
