package serve

import (
	"context"
	"crypto/tls"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"waypoint/protocol"
)

// unauthenticatedConn is the AuthInfo of a connection that is limited until a call
// on it has been authenticated.
type unauthenticatedConn interface {
	ConnectionState() tls.ConnectionState
	// SetAuthenticated ends the limits of the connection.
	SetAuthenticated()
	Authenticated() bool
	// BeginCall counts a call. If there are too many, it closes the connection and reports false.
	// If end is not nil, it must be called when the call ends.
	BeginCall() (end func(), ok bool)
}

// setAuthenticated ends the limits of the call's connection.
func setAuthenticated(ctx context.Context) {
	if from, ok := peer.FromContext(ctx); ok {
		if conn, ok := from.AuthInfo.(unauthenticatedConn); ok {
			conn.SetAuthenticated()
		}
	}
}

// limitUnauthenticated bounds the calls of connections that are not authenticated
// yet. It runs before gRPC allocates anything for a call, because opening calls and sending
// nothing costs a caller little, while each open call holds memory on this node.
func (c *chain) limitUnauthenticated(ctx context.Context, info *tap.Info) (context.Context, error) {
	from, ok := peer.FromContext(ctx)
	if !ok {
		return ctx, nil
	}
	conn, ok := from.AuthInfo.(unauthenticatedConn)
	if !ok || conn.Authenticated() {
		return ctx, nil
	}
	if c.validToken(info.Header) != nil {
		conn.SetAuthenticated()
	}
	end, ok := conn.BeginCall()
	if !ok {
		return nil, status.Error(codes.ResourceExhausted,
			"too many calls at a time on a connection that has shown no valid token yet")
	}
	if end != nil {
		context.AfterFunc(ctx, end)
	}
	return ctx, nil
}

// validToken returns the holder of the token in a call's headers if it is valid according to this
// node's state, otherwise nil. It does not block, and it does not authorize the call.
func (c *chain) validToken(headers metadata.MD) *holder {
	cred, err := parse(first(headers, protocol.HeaderAuthorization))
	if err != nil {
		return nil
	}
	found, _ := cred.find(c.Store.Read(), c.Latest()) // found is nil after an error.
	return found
}
