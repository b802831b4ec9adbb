package edge

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"

	"waypoint/errs"
)

// isGRPC reports whether a request needs HTTP/2 from the client to the app.
func isGRPC(r *http.Request) bool {
	return r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc")
}

// http2Transport returns the transport for gRPC requests. The host of an address is the ID of a backend.
func (e *Edge) http2Transport() *http.Transport {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			id, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			e.mu.RLock()
			b := e.backends[id]
			e.mu.RUnlock()
			if b == nil {
				return nil, errs.New(errs.Unavailable, "instance %s has ended", id)
			}
			conn, err := e.dialer.dial(ctx, b, demandOf(ctx).over())
			if err != nil {
				return nil, err
			}
			return b.open.add(conn), nil
		},
		Protocols:          &protocols,
		IdleConnTimeout:    idleTimeout,
		DisableCompression: true,
		HTTP2:              &http.HTTP2Config{SendPingTimeout: e.cfg.Stall, WriteByteTimeout: e.cfg.Stall},
	}
}

// sendHTTP2 is like sendHTTP1, for gRPC requests. If the app refuses the stream, the transport calls getBody
// to send the request again.
func (x *exchange) sendHTTP2(
	out *http.Request, body io.ReadCloser, getBody func() (io.ReadCloser, error),
) (*http.Response, error) {
	demand := new(connDemand)
	defer demand.end()
	ctx := context.WithValue(out.Context(), demandKey{}, demand)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { demand.begin() },
		GotConn: func(httptrace.GotConnInfo) {
			demand.end()
			x.sending.begun = true
		},
	})
	request := out.WithContext(ctx)
	address := *out.URL
	address.Host = x.backend.id
	request.URL = &address
	if body != nil {
		request.Body = body
		request.GetBody = getBody
	}
	return x.edge.http2.RoundTrip(request)
}

// connDemand tells the dialer whether a request still needs a connection. http.Transport begins to dial when no
// connection is free, and by itself would go on dialing after another connection became free or the client left.
type connDemand struct {
	mu    sync.Mutex
	ended chan struct{} // closed by end; nil while the request needs no connection
}

// demandKey is the key of the *connDemand in the context of a request.
type demandKey struct{}

// demandOf returns the demand of a request's context. It returns nil, a demand that never ends, for other contexts.
func demandOf(ctx context.Context) *connDemand {
	d, _ := ctx.Value(demandKey{}).(*connDemand)
	return d
}

// begin is called when the request needs a connection. It is called again if the first connection was closed.
func (d *connDemand) begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended == nil {
		d.ended = make(chan struct{})
	}
}

// end is called when the request has a connection, or no longer needs one.
func (d *connDemand) end() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended != nil {
		close(d.ended)
		d.ended = nil
	}
}

// over returns a channel that is closed when the request needs no connection.
func (d *connDemand) over() <-chan struct{} {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended == nil {
		closed := make(chan struct{})
		close(closed)
		return closed
	}
	return d.ended
}
