package edge

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/http/httpguts"

	"waypoint/internal/task"
)

const (
	// continueTimeout is how long a body waits for an app that may not know "Expect: 100-continue".
	continueTimeout = time.Second
	// lastWriteTime is how long after its answer a request may still turn out to be complete.
	lastWriteTime = 50 * time.Millisecond
)

var errBodyUnwanted = errors.New("the app does not want the request's body")

// upload sends a request with a body in a goroutine of its own, because the app may answer before it has
// read that. It is the body. A nil upload is that of a request without one.
type upload struct {
	io.ReadCloser
	expects bool                  // the first Read waits for wanted
	wanted  chan bool             // of capacity 1
	broken  atomic.Pointer[error] // of a Read
	done    chan struct{}         // closed when err is final
	err     error                 // nil only if the whole request was sent
}

func startUpload(conn *appConn, out *http.Request, body io.ReadCloser) *upload {
	u := &upload{ReadCloser: body, wanted: make(chan bool, 1), done: make(chan struct{}), err: io.ErrUnexpectedEOF,
		expects: httpguts.HeaderValuesContainsToken(out.Header["Expect"], "100-continue")}
	request := *out
	request.Body = u
	task.Start(func() {
		defer close(u.done)
		if u.err = conn.send(&request); u.err == nil {
			return
		}
		// Request.Write hides the kinds of errors.
		_, failed := conn.sent()
		if broken := u.broken.Load(); broken != nil {
			u.err = *broken
		} else if failed != nil {
			u.err = failed
		}
		// An app that has closed the connection may have answered before. Any other one would wait for the rest.
		if !errors.Is(u.err, errBodyUnwanted) && !errors.Is(failed, syscall.EPIPE) && !errors.Is(failed, syscall.ECONNRESET) {
			conn.Close()
		}
	}, func(error) { conn.Close() })
	return u
}

// Read implements io.Reader.
func (u *upload) Read(p []byte) (n int, err error) {
	if u.expects && !u.isWanted() {
		err = errBodyUnwanted
	} else {
		n, err = u.ReadCloser.Read(p)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		u.broken.Store(new(err))
	}
	return n, err
}

func (u *upload) isWanted() bool {
	u.expects = false
	select {
	case wanted := <-u.wanted:
		return wanted
	case <-time.After(continueTimeout):
		return true
	}
}

// proceed tells a body that waits for the app whether it is sent. The first call counts.
func (u *upload) proceed(wanted bool) {
	if u != nil {
		select {
		case u.wanted <- wanted:
		default:
		}
	}
}

// complete reports whether the whole request was sent.
func (u *upload) complete() bool {
	if u == nil {
		return true
	}
	select {
	case <-u.done:
		return u.err == nil
	case <-time.After(lastWriteTime):
		return false
	}
}

// wait returns when nothing more is read from the client, with the reason if the request was not sent.
func (u *upload) wait() error {
	if u == nil {
		return nil
	}
	<-u.done
	return u.err
}
