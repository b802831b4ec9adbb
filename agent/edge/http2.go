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

// http2Transport returns the transport for those requests. The host of an address is the id of an instance.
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
			return e.dialer.dial(ctx, b, needOf(ctx).over())
		},
		Protocols: &protocols, IdleConnTimeout: idleTimeout, DisableCompression: true,
		HTTP2: &http.HTTP2Config{SendPingTimeout: e.cfg.Stall, WriteByteTimeout: e.cfg.Stall},
	}
}

// sendHTTP2 is sendHTTP1 for those requests. The transport calls again for the body if the app has refused the stream.
func (x *exchange) sendHTTP2(out *http.Request, body io.ReadCloser, again func() (io.ReadCloser, error)) (*http.Response, error) {
	conn := new(need)
	defer conn.end()
	request := out.WithContext(httptrace.WithClientTrace(context.WithValue(out.Context(), needKey{}, conn), &httptrace.ClientTrace{
		GetConn: func(string) { conn.begin() },
		GotConn: func(httptrace.GotConnInfo) { conn.end(); x.sending.begun = true },
	}))
	address := *out.URL
	address.Host = x.backend.id
	request.URL = &address
	if body != nil {
		request.Body, request.GetBody = body, again
	}
	return x.edge.http2.RoundTrip(request)
}

// need is that of a request for a connection. http.Transport begins to make a new one when none is free, and goes on
// when another one is or the client has left.
type need struct {
	mu    sync.Mutex
	ended chan struct{} // nil: there is no need
}

// needKey is the key of the *need in the context of a request.
type needKey struct{}

// needOf returns nil for what is always needed.
func needOf(ctx context.Context) *need {
	n, _ := ctx.Value(needKey{}).(*need)
	return n
}

// begin is called when the request needs a connection. That can be again, if the first one was closed.
func (n *need) begin() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ended == nil {
		n.ended = make(chan struct{})
	}
}

// end is called when the request has a connection, or needs none.
func (n *need) end() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ended != nil {
		close(n.ended)
		n.ended = nil
	}
}

// over returns a channel that is closed when there is no need.
func (n *need) over() <-chan struct{} {
	if n == nil {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ended == nil {
		closed := make(chan struct{})
		close(closed)
		return closed
	}
	return n.ended
}
