package handoff

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// lingerLimit is how long closing a socket may hold a thread.
const lingerLimit = 10 * time.Millisecond

// socket has the methods of a TCP connection that never wait in the kernel, and those that conn replaces.
type socket interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// conn is a connection that another process may have too. That process can clear O_NONBLOCK and set SO_LINGER for
// both. With a *net.TCPConn, a call would then hold a thread for as long as the other process likes.
type conn struct {
	socket
	raw syscall.RawConn
}

// Read implements io.Reader.
func (c *conn) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	waitErr := c.raw.Read(func(fd uintptr) bool {
		n, _, err = unix.Recvfrom(int(fd), p, unix.MSG_DONTWAIT)
		return err != unix.EAGAIN
	})
	switch {
	case waitErr != nil:
		return 0, waitErr
	case err != nil:
		return 0, os.NewSyscallError("read", err)
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// Write implements io.Writer.
func (c *conn) Write(p []byte) (written int, err error) {
	waitErr := c.raw.Write(func(fd uintptr) bool {
		for written < len(p) {
			var n int
			n, err = unix.SendmsgN(int(fd), p[written:], nil, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
			if err != nil {
				return err != unix.EAGAIN
			}
			written += n
		}
		return true
	})
	if waitErr != nil {
		return written, waitErr
	}
	return written, os.NewSyscallError("write", err)
}

// Close implements io.Closer.
func (c *conn) Close() error { return closeSocket(c.socket) }

// closeSocket closes a socket without lingering. Package net closes a descriptor in whichever goroutine uses it last,
// and only the last descriptor of a socket lingers. So a duplicate is closed last.
func closeSocket(s interface {
	io.Closer
	syscall.Conn
}) (err error) {
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	var last int
	var duplicateErr error
	controlErr := raw.Control(func(fd uintptr) { last, duplicateErr = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	withoutLinger(func() {
		err = s.Close()
		if errors.Join(controlErr, duplicateErr) == nil {
			unix.Close(last)
		}
	})
	return err
}

// withoutLinger calls a function that may close sockets. A socket with SO_LINGER makes the thread wait for the other
// side, until the thread gets a signal. The runtime ignores SIGURG when it has not sent that signal itself.
func withoutLinger(closing func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread := unix.Gettid()
	var mu sync.Mutex
	var timer *time.Timer // nil when closing has returned
	interrupt := func() {
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			_ = unix.Tgkill(os.Getpid(), thread, unix.SIGURG) // The thread exists while it is locked.
			timer.Reset(lingerLimit)
		}
	}
	mu.Lock()
	timer = time.AfterFunc(lingerLimit, interrupt)
	mu.Unlock()
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}()
	closing()
}
