package edge

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"waypoint/internal/connlimit"
)

// clientConn is a connection of a client. It ends if the client reads nothing.
type clientConn struct {
	net.Conn                    // raw itself, or raw without the header of the PROXY protocol
	raw       net.Conn          // the accepted connection
	first     [1]byte           // the first byte, which the listener has read to recognize TLS
	unread    bool              // Read has not returned first yet
	offloaded bool              // a proxy has ended the client's TLS
	stall     time.Duration     // see Config.Stall
	idle      *connlimit.Member // the connection's place in Edge.clients
	// batcher is set by the first request with HTTP/2.
	batcher atomic.Pointer[batcher]
}

// Read implements io.Reader.
func (c *clientConn) Read(p []byte) (int, error) {
	if c.unread && len(p) > 0 {
		c.unread = false
		return copy(p, c.first[:]), nil
	}
	return c.Conn.Read(p)
}

// Write implements io.Writer.
func (c *clientConn) Write(p []byte) (int, error) {
	if b := c.batcher.Load(); b != nil {
		return b.Write(p)
	}
	return c.send(p)
}

// SetWriteDeadline does nothing, because send sets deadlines of its own.
func (*clientConn) SetWriteDeadline(time.Time) error { return nil }

// Close implements io.Closer.
func (c *clientConn) Close() error {
	if b := c.batcher.Load(); b != nil {
		return b.Close()
	}
	return c.Conn.Close()
}

// send writes to the connection. It fails when the client has read nothing for c.stall. A slow client may need
// longer than that for all of p, so send checks for progress several times within c.stall.
func (c *clientConn) send(p []byte) (n int, err error) {
	const checks = 8
	for withoutProgress := 0; withoutProgress < checks; {
		if err := c.Conn.SetWriteDeadline(time.Now().Add(c.stall / checks)); err != nil {
			return n, err
		}
		var written int
		written, err = c.Conn.Write(p[n:])
		n += written
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if written > 0 {
			withoutProgress = 0
		} else {
			withoutProgress++
		}
	}
	return n, err
}

// CloseWrite ends one direction.
func (c *clientConn) CloseWrite() error {
	if half, ok := c.raw.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}

// resetIfHTTP10 resets the connection of a client that speaks HTTP/1.0. Such a client knows no chunks, so it would
// take an orderly close for the end of the body.
func resetIfHTTP10(r *http.Request) {
	client, known := r.Context().Value(clientKey{}).(*clientConn)
	if !known || r.ProtoAtLeast(1, 1) {
		return
	}
	if tcp, ok := client.raw.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // It fails only if the client has left.
	}
	client.raw.Close()
}

// maxIdleClients returns a limit of idle connections that leaves most file descriptors to the rest of the node.
func maxIdleClients() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return 256
	}
	return int(min(files.Cur/4, 16<<10))
}

// connState is called by http.Server. A connection counts as idle until the whole header of a
// request has arrived, which is when Edge.dispatch takes it out of Edge.clients.
func connState(conn net.Conn, state http.ConnState) {
	switch state {
	case http.StateIdle:
		clientOf(conn).idle.Join()
	case http.StateHijacked, http.StateClosed:
		clientOf(conn).idle.Leave()
	}
}

func clientOf(conn net.Conn) *clientConn {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(*clientConn)
}

// clientKey is the key of the *clientConn in the context of a request.
type clientKey struct{}

func withClient(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, clientKey{}, clientOf(conn))
}

// limitStalls ends the request if the client stops for longer than limit in the middle of the
// body. With HTTP/2 a client can also stop reading a single answer, which its connection does
// not show. An app may answer before it has read the whole body. A gRPC stream may be quiet
// for longer, because pings find dead clients.
//
// The returned request is a copy: after the answer, net/http looks at the body of the original request
// to know where on the connection the next request begins. Call end when the request has been answered.
func limitStalls(
	w http.ResponseWriter, r *http.Request, limit time.Duration,
) (_ http.ResponseWriter, _ *http.Request, end func()) {
	control := http.NewResponseController(w)
	end = func() {}
	if r.Body != http.NoBody && !isGRPC(r) {
		_ = control.EnableFullDuplex() // Only HTTP/1 needs this call: HTTP/2 is always full duplex.
		body := &stallReader{ReadCloser: r.Body, control: control, limit: limit, http1: r.ProtoMajor == 1}
		r = r.WithContext(r.Context())
		r.Body = body
		end = body.end
	}
	if r.ProtoMajor == 2 {
		client := r.Context().Value(clientKey{}).(*clientConn)
		w = &stallWriter{ResponseWriter: w, control: control, limit: limit, speed: &client.batcher.Load().speed}
	}
	return w, r, end
}

// stallReader is a request's body. Each Read must end within limit. The goroutine that sends the body to the app
// may still read after the request has been answered. By then control belongs to the next request on the connection.
type stallReader struct {
	io.ReadCloser
	limit    time.Duration
	http1    bool
	complete atomic.Bool           // the whole body has been read
	broken   atomic.Pointer[error] // why the client's connection has not delivered the body

	mu      sync.Mutex
	control *http.ResponseController // nil once the request has been answered
}

// end is called when the request was answered.
func (r *stallReader) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.control = nil
}

// endBy sets the deadline of reads. The zero time means no deadline.
func (r *stallReader) endBy(deadline time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.control == nil {
		return http.ErrBodyReadAfterClose
	}
	return r.control.SetReadDeadline(deadline)
}

// bodyUnread reports whether the app has answered an HTTP/1 request before its whole body was read. The next
// bytes on the client's connection then need not be a request.
func bodyUnread(r *http.Request) bool {
	body, ok := r.Body.(*stallReader)
	return ok && body.http1 && !body.complete.Load()
}

// closeUnread lets the client's connection end with the answer if the body is unread.
func closeUnread(r *http.Request, answer http.Header) {
	if bodyUnread(r) {
		answer.Set("Connection", "close")
	}
}

// brokenBody returns the answer to a request that has failed because of its body, which is no
// failure of the app. It returns nil if the body is not the cause.
func brokenBody(r *http.Request) *problem {
	body, ok := r.Body.(*stallReader)
	if !ok {
		return nil
	}
	err := body.broken.Load()
	switch {
	case err == nil:
		return nil
	case errors.Is(*err, os.ErrDeadlineExceeded):
		return stalledBody(body.limit)
	case !body.http1 && r.Context().Err() != nil:
		return nil // The client has reset the stream, so nobody would read an answer.
	}
	return invalidBody()
}

// Read implements io.Reader.
func (r *stallReader) Read(p []byte) (int, error) {
	if err := r.endBy(time.Now().Add(r.limit)); err != nil {
		return 0, err
	}
	n, err := r.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		r.complete.Store(true)
	} else if err != nil && !errors.Is(err, http.ErrBodyReadAfterClose) {
		r.broken.CompareAndSwap(nil, new(err))
	}
	if r.http1 && !r.complete.Load() {
		// The deadline stays: net/http may read the rest of the body after the answer, and that read must end too.
		return n, err
	}
	resetErr := r.endBy(time.Time{})
	if err == nil {
		err = resetErr
	}
	return n, err
}

// stallWriter is the answer to an HTTP/2 request. The client must take each part of it within limit.
type stallWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	limit   time.Duration
	speed   *speed // of the connection
}

// Unwrap is for http.ResponseController.
func (w *stallWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements io.Writer. It writes in parts, because a slow client may need longer than the limit for all of p.
func (w *stallWriter) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		part := p[n:min(len(p), n+w.speed.partSize(time.Now()))]
		err = w.within(func() error {
			written, err := w.ResponseWriter.Write(part)
			n += written
			return err
		})
	}
	return n, err
}

// FlushError implements what http.ResponseController calls.
func (w *stallWriter) FlushError() error { return w.within(w.control.Flush) }

// within has a timer of its own, because each change of a stream's deadline is a message to another goroutine.
func (w *stallWriter) within(write func() error) error {
	expired := make(chan struct{})
	timer := time.AfterFunc(w.limit, func() {
		defer close(expired)
		_ = w.control.SetWriteDeadline(time.Unix(1, 0)) // HTTP/2 has deadlines, and this one resets the stream.
	})
	err := write()
	if !timer.Stop() {
		<-expired // The handler must not end while the timer uses control.
	}
	return err
}
