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
// read the body. The upload also serves as the body of the request that it sends. A request without a body
// has a nil upload.
type upload struct {
	io.ReadCloser
	expects bool                  // the request has "Expect: 100-continue", so the first Read waits for wanted
	wanted  chan bool             // receives whether the app wants the body
	broken  atomic.Pointer[error] // the error of reading the body from the client
	done    chan struct{}         // closed when err is final
	err     error                 // nil only if the whole request was sent
}

func startUpload(conn *appConn, out *http.Request, body io.ReadCloser) *upload {
	u := &upload{
		ReadCloser: body,
		expects:    httpguts.HeaderValuesContainsToken(out.Header["Expect"], "100-continue"),
		wanted:     make(chan bool, 1),
		done:       make(chan struct{}),
		err:        io.ErrUnexpectedEOF,
	}
	request := *out
	request.Body = u
	task.Start(func() {
		defer close(u.done)
		u.err = conn.send(&request)
		if u.err == nil {
			return
		}
		// Request.Write hides the kinds of errors, so the original error of reading or writing replaces its error.
		_, writeErr := conn.sent()
		if readErr := u.broken.Load(); readErr != nil {
			u.err = *readErr
		} else if writeErr != nil {
			u.err = writeErr
		}
		// An app that has refused the body or closed the connection may have answered, and its answer must stay
		// readable. Any other app would wait for the rest of the body, so its connection is closed.
		closedByApp := errors.Is(writeErr, syscall.EPIPE) || errors.Is(writeErr, syscall.ECONNRESET)
		if !closedByApp && !errors.Is(u.err, errBodyUnwanted) {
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

// proceed tells a body that waits for the app whether to be sent. Only the first call counts.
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
