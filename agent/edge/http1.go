package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"waypoint/agent/edge/overload"
)

// trip is a request and its answer on an HTTP/1.1 connection. Package net/http writes the request and parses the
// answer, but in the goroutine of the request. http.Transport would hand them to two other goroutines, which
// costs more than all the rest.
//
// A trip is also the body of the answer. The connection returns to the pool when the body has been read to its end.
type trip struct {
	conn   *appConn
	pool   *pool
	detach func() bool // keeps the end of the request's context from closing conn; false if it is too late
	upload *upload     // nil if the request has no body
	body   io.Reader   // the body of the answer
	last   bool        // no further request may use the connection
	over   atomic.Bool // end has been called

	// wasHeld is true for a request of the burst that follows an outage. An app with one worker for each connection, as
	// PHP under Apache, would keep the rest of the burst waiting while its few workers serve idle connections.
	wasHeld bool
}

// sendHTTP1 sends a request to the chosen backend once, and returns its answer.
func (x *exchange) sendHTTP1(out *http.Request, body io.ReadCloser) (*http.Response, error) {
	if err := checkRequest(out); err != nil {
		return nil, err
	}
	conn, err := x.edge.dialer.connection(out.Context(), x.backend)
	if err != nil {
		return nil, err
	}
	conn.limitSilence(body == nil && out.Header.Get("Upgrade") == "")
	sentBefore, _ := conn.sent()
	t := &trip{
		conn:   conn,
		pool:   &x.backend.conns,
		detach: context.AfterFunc(out.Context(), func() { conn.abandon(x.place, x.edge.cfg.Wait) }),

		wasHeld: x.wasHeld,
	}
	conn.left = maxAnswerHeader
	conn.askedAt = time.Now()
	first := t.pool.backlog.add(conn)
	if body == nil {
		err = conn.send(out)
	} else {
		t.upload = startUpload(conn, out, body)
	}
	if err == nil {
		_, err = conn.in.Peek(1)
	}
	t.pool.backlog.remove(first, err == nil)
	stale := err != nil && !conn.idleSince.IsZero()
	var response *http.Response
	if err == nil {
		response, err = t.readAnswer(out)
		if err == nil {
			return response, nil
		}
	}
	t.end(false)
	uploadErr := t.upload.wait()
	if uploadErr != nil && errors.Is(err, net.ErrClosed) {
		// The failed upload has closed the connection, so its error is the cause.
		err = uploadErr
		stale = false
	}
	sentAfter, _ := conn.sent()
	x.sending = sending{begun: sentAfter != sentBefore, stale: stale}
	return nil, err
}

// abandon ends a request whose visitor has left. An overloaded app only sees the end of its input. That cancels the
// request if the app looks for it, and otherwise the request keeps its place until the app has done the work.
func (c *appConn) abandon(place *overload.Place, longest time.Duration) {
	keepsPlace := place.Abandon() && c.SetReadDeadline(time.Now().Add(longest)) == nil
	if !keepsPlace || (switched{c}).CloseWrite() != nil {
		c.Close()
	}
}

// checkRequest refuses what Request.Write would send although it is not HTTP/1.1. The server of net/http has
// checked the header, but not the method and the trailers of an HTTP/2 request.
func checkRequest(out *http.Request) error {
	if !httpguts.ValidHeaderFieldName(out.Method) { // A method has the same syntax as a header's name.
		return fmt.Errorf("invalid method %q", out.Method)
	}
	for name := range out.Trailer {
		if !httpguts.ValidHeaderFieldName(name) {
			return fmt.Errorf("invalid trailer %q", name)
		}
	}
	return nil
}

// send writes a whole request.
func (c *appConn) send(request *http.Request) error {
	if err := request.Write(c.out); err != nil {
		return err
	}
	return c.out.Flush()
}

// readAnswer passes on informational answers, and returns the final one.
func (t *trip) readAnswer(out *http.Request) (*http.Response, error) {
	for {
		response, err := http.ReadResponse(t.conn.in, out)
		if err != nil {
			return nil, err
		}
		code := response.StatusCode
		if code/100 != 1 || code == http.StatusSwitchingProtocols {
			t.upload.proceed(!response.Close)
			t.takeBody(response)
			return response, nil
		}
		if code == http.StatusContinue {
			t.upload.proceed(true)
		}
		if trace := httptrace.ContextClientTrace(out.Context()); trace != nil && trace.Got1xxResponse != nil {
			if err := trace.Got1xxResponse(code, textproto.MIMEHeader(response.Header)); err != nil {
				return nil, err
			}
			t.conn.left = maxAnswerHeader
		}
	}
}

// takeBody replaces the answer's body, so that the trip ends when the body ends.
func (t *trip) takeBody(response *http.Response) {
	t.conn.left = math.MaxInt64
	t.last = response.Close || response.StatusCode < http.StatusOK
	upgraded := response.StatusCode == http.StatusSwitchingProtocols &&
		response.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(response.Header["Connection"], "Upgrade")
	switch {
	case upgraded:
		response.Body = switched{t.conn}
	case response.Body == http.NoBody:
		t.end(true)
	default:
		t.body = response.Body
		response.Body = t
	}
}

// Read implements io.Reader.
func (t *trip) Read(p []byte) (int, error) {
	n, err := t.body.Read(p)
	if errors.Is(err, io.EOF) {
		t.body = http.NoBody // From now on the connection may serve another request.
		t.end(true)
	}
	return n, err
}

// Close implements io.Closer.
func (t *trip) Close() error {
	t.end(false)
	return nil
}

// end gives the connection to the pool if both sides know where the next request begins, and closes it otherwise.
func (t *trip) end(answered bool) {
	if t.over.Swap(true) {
		return
	}
	t.upload.proceed(false)
	stillOpen := t.detach()
	reusable := stillOpen && answered && !t.last && !t.conn.ended
	switch {
	case !reusable || !t.upload.complete() || t.pool.backlog.needsWorkerOf(t.conn):
		t.conn.Close()
	case t.wasHeld:
		t.pool.passOn(t.conn)
	default:
		t.pool.put(t.conn)
	}
}
