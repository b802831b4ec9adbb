package edge

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"

	"waypoint/internal/task"
)

// maxReplay is how much of a request's body is kept to be sent again, in bytes.
const maxReplay = 64 << 10

var errNotKept = errors.New("the request's body is too large to be sent again")

// replay lets several attempts read the body of a request from its beginning. A request
// without a body has a nil replay.
type replay struct {
	mu   sync.Mutex
	from io.Reader
	kept []byte
	read int64 // bytes read so far; more than len(kept) if the body is too large to be kept
	err  error // the error with which reading from the client has ended
}

func newReplay(body io.Reader) *replay {
	if body == nil || body == http.NoBody {
		return nil
	}
	return &replay{from: body}
}

// complete reports whether another attempt can read all of the body.
func (r *replay) complete() bool {
	if r == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.read == int64(len(r.kept))
}

// reader returns the body from its beginning.
func (r *replay) reader() (io.ReadCloser, error) {
	if !r.complete() {
		return nil, errNotKept
	}
	return &replayReader{replay: r}, nil
}

// replayReader is the body of one attempt.
type replayReader struct {
	replay *replay
	at     int64
	closed atomic.Bool
}

// Read implements io.Reader.
func (b *replayReader) Read(p []byte) (int, error) {
	r := b.replay
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case b.closed.Load():
		return 0, http.ErrBodyReadAfterClose
	case b.at < int64(len(r.kept)):
		n := copy(p, r.kept[b.at:])
		b.at += int64(n)
		return n, nil
	case b.at != r.read:
		return 0, errNotKept // An earlier attempt has read bytes that were not kept.
	case r.err != nil:
		return 0, r.err
	}
	var n int
	// http.Transport reads in a goroutine of its own, where a panic would end the node.
	err := task.Protect(func() (err error) {
		n, err = r.from.Read(p)
		return err
	})
	if r.read == int64(len(r.kept)) && len(r.kept)+n <= maxReplay {
		r.kept = append(r.kept, p[:n]...)
	} else {
		r.kept = nil
	}
	r.read += int64(n)
	b.at = r.read
	r.err = err
	return n, err
}

// Close implements io.Closer. It does not wait for a Read.
func (b *replayReader) Close() error {
	b.closed.Store(true)
	return nil
}
