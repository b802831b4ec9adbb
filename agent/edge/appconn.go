package edge

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"sync"
	"time"

	"waypoint/internal/sockopt"
	"waypoint/protocol"
)

const (
	// maxAnswerHeader bounds the head of an app's answer, in bytes.
	maxAnswerHeader = 4 * maxHeader
	// tlsRecord is the most that one Read of a TLS connection returns, in bytes.
	tlsRecord = 16 << 10
	// gatherTime is how long a Read waits for further records of a large body.
	gatherTime = 2 * time.Millisecond
)

// appConn is an HTTP/1.1 connection to an instance. It belongs to one request, or to the pool.
type appConn struct {
	*listedConn
	stall   time.Duration // see Config.Stall
	buffers *buffers
	in      *bufio.Reader
	out     *bufio.Writer
	left    int64 // bytes that Read may still return; it limits the head of an answer
	ended   bool  // Read has returned io.EOF
	strict  bool  // the last argument of limitSilence

	writing  sync.Mutex
	written  int64 // bytes
	writeErr error // the result of the last Write

	askedAt   time.Time     // when the newest request was sent
	idleSince time.Time     // when the connection was last given to the pool; zero for a new connection
	watched   chan struct{} // closed when pool.watch has ended; nil if pool.watch has not begun
}

func (d *dialer) newAppConn(conn *listedConn) *appConn {
	c := &appConn{listedConn: conn, stall: d.cfg.Stall, buffers: d.buffers, left: math.MaxInt64}
	c.in = bufio.NewReader(c)
	c.out = bufio.NewWriter(c)
	return c
}

// Write implements io.Writer. It gives up on an app that reads nothing.
func (c *appConn) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.SetWriteDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(p)
	c.written += int64(n)
	c.writeErr = err
	return n, err
}

// ReadFrom implements io.ReaderFrom. Without this method, c.out would hold back parts of a body until its
// buffer is full.
func (c *appConn) ReadFrom(body io.Reader) (int64, error) {
	buf := c.buffers.get(-1)
	defer c.buffers.put(buf)
	return io.CopyBuffer(struct{ io.Writer }{c}, body, buf)
}

// sent returns how many bytes were written, and the error of the last Write. It waits for a running Write.
func (c *appConn) sent() (int64, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.written, c.writeErr
}

// Read implements io.Reader. Only c.in calls it.
func (c *appConn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, fmt.Errorf("the head of the answer has more than %d bytes", maxAnswerHeader)
	}
	p = p[:min(int64(len(p)), c.left)]
	n, err := c.Conn.Read(p)
	_, isTLS := c.Conn.(*tls.Conn)
	gotFullRecord := isTLS && n == tlsRecord && err == nil
	if gotFullRecord && n < len(p) {
		n, err = c.gather(p, n)
	}
	c.left -= int64(n)
	if errors.Is(err, io.EOF) {
		c.ended = true
	}
	return n, err
}

// gather reads further TLS records after the n bytes in p, so that one system call sends many records to the client.
func (c *appConn) gather(p []byte, n int) (int, error) {
	err := c.SetReadDeadline(time.Now().Add(gatherTime))
	for n < len(p) && err == nil {
		var more int
		more, err = c.Conn.Read(p[n:])
		n += more
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		err = c.SetReadDeadline(time.Time{})
	}
	return n, err
}

// interrupt ends a running Read. Later reads return only what is already buffered.
func (c *appConn) interrupt() error { return c.SetReadDeadline(time.Unix(1, 0)) }

// quiet reports whether the app has neither closed an idle connection nor sent anything on it. The next
// request would take such bytes for its answer.
func (c *appConn) quiet() bool {
	if isDirect(c.Conn) && c.watched == nil {
		return c.in.Buffered() == 0 && !sockopt.Readable(c.Conn)
	}
	if c.interrupt() != nil {
		return false
	}
	if c.watched != nil {
		<-c.watched
		c.watched = nil
	}
	// TLS has a buffer of its own, which only a read shows. The read times out at once if the buffer is empty.
	_, err := c.in.Peek(1)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	if c.SetReadDeadline(time.Time{}) != nil {
		return false
	}
	return !sockopt.Readable(c.Conn)
}

// limitSilence is called for each request. With strict, the connection ends if the app's machine acknowledges nothing
// for a few seconds. This limit is safe only for a request without a body, because an app that is slow to read a body
// would count as silent too.
func (c *appConn) limitSilence(strict bool) {
	if c.strict == strict {
		return
	}
	c.strict = strict
	limit := time.Duration(0)
	if strict {
		limit = protocol.ProbeTimeout
	}
	sockopt.LimitSilence(c.Conn, limit)
}

// switched is a connection that speaks another protocol after status 101.
type switched struct{ conn *appConn }

// Read implements io.Reader.
func (s switched) Read(p []byte) (int, error) { return s.conn.in.Read(p) }

// Write implements io.Writer.
func (s switched) Write(p []byte) (int, error) { return s.conn.Write(p) }

// Close implements io.Closer.
func (s switched) Close() error { return s.conn.Close() }

// CloseWrite ends one direction.
func (s switched) CloseWrite() error {
	if half, ok := s.conn.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return s.Close()
}
