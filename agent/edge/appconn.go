package edge

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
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
	net.Conn
	stall   time.Duration // see Config.Stall
	buffers *buffers
	in      *bufio.Reader
	out     *bufio.Writer
	left    int64 // bytes that Read may still return
	ended   bool  // Read has found the end
	strict  bool  // see limitSilence

	writing sync.Mutex
	written int64 // bytes
	failed  error // of the last Write

	resting time.Time     // when it was last given to the pool; zero: it is new
	watched chan struct{} // closed when pool.watch has ended; nil: it has not begun
}

func (d *dialer) newAppConn(conn net.Conn) *appConn {
	c := &appConn{Conn: conn, stall: d.cfg.Stall, buffers: d.buffers, left: math.MaxInt64}
	c.in, c.out = bufio.NewReader(c), bufio.NewWriter(c)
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
	c.written, c.failed = c.written+int64(n), err
	return n, err
}

// ReadFrom implements io.ReaderFrom. Without it, out would keep parts of a body until it is full.
func (c *appConn) ReadFrom(body io.Reader) (int64, error) {
	buf := c.buffers.get(-1)
	defer c.buffers.put(buf)
	return io.CopyBuffer(struct{ io.Writer }{c}, body, buf)
}

// sent returns how many bytes were written, and why no more. It waits for a Write.
func (c *appConn) sent() (int64, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.written, c.failed
}

// Read implements io.Reader, for in.
func (c *appConn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, fmt.Errorf("the head of the answer has more than %d bytes", maxAnswerHeader)
	}
	p = p[:min(int64(len(p)), c.left)]
	n, err := c.Conn.Read(p)
	if _, records := c.Conn.(*tls.Conn); records && n == tlsRecord && n < len(p) && err == nil {
		n, err = c.gather(p, n)
	}
	c.left -= int64(n)
	c.ended = c.ended || errors.Is(err, io.EOF)
	return n, err
}

// gather reads further records after the n bytes in p, so that the client gets many with one system call.
func (c *appConn) gather(p []byte, n int) (int, error) {
	err := c.SetReadDeadline(time.Now().Add(gatherTime))
	for more := 0; n < len(p) && err == nil; n += more {
		more, err = c.Conn.Read(p[n:])
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		err = c.SetReadDeadline(time.Time{})
	}
	return n, err
}

// interrupt ends a Read, and lets further ones return only what is buffered.
func (c *appConn) interrupt() error { return c.SetReadDeadline(time.Unix(1, 0)) }

// quiet reports whether the app has neither closed an idle connection nor sent anything on it, which the next
// request would take for its answer.
func (c *appConn) quiet() bool {
	if _, bare := c.Conn.(*net.TCPConn); bare && c.watched == nil {
		return c.in.Buffered() == 0 && !sockopt.Readable(c.Conn)
	}
	if c.interrupt() != nil {
		return false
	}
	if c.watched != nil {
		<-c.watched
		c.watched = nil
	}
	_, err := c.in.Peek(1) // TLS has a buffer too
	return errors.Is(err, os.ErrDeadlineExceeded) && c.SetReadDeadline(time.Time{}) == nil && !sockopt.Readable(c.Conn)
}

// limitSilence is called for each request. Strict: the app has to read only the head of it, so it is lost if
// it does not for a few seconds.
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
