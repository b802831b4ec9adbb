package edge

import (
	"bytes"
	"context"
	"io"

	"waypoint/internal/task"
)

const (
	// A heldStream reads at most heldChunks times heldChunkSize bytes ahead. That is the size of a TLS record, which is
	// the most that one Read of a tunnel returns.
	heldChunkSize = 16 << 10
	heldChunks    = 32
)

// holdOutput returns what an app sends over a connection, delayed until it is confirmed. The caller must close it.
func (x *exchange) holdOutput(ctx context.Context, app io.ReadCloser) io.ReadCloser {
	confirm := func(ctx context.Context) error {
		_, err := x.confirmSoFar(ctx)
		return err
	}
	if x.noted.needsCopies() {
		return holdStream(ctx, app, confirm)
	}
	return checkedStream{app, func() error { return confirm(ctx) }}
}

// checkedStream is like heldStream, but saves the cost of reading ahead. It is for a connection that has nothing to
// wait for, unless a volume is mounted while it is open.
type checkedStream struct {
	io.ReadCloser
	confirm func() error
}

// Read implements io.Reader.
func (s checkedStream) Read(p []byte) (int, error) {
	n, readErr := s.ReadCloser.Read(p)
	if err := s.confirm(); err != nil {
		return 0, err
	}
	return n, readErr
}

// heldStream is what an app sends over a TCP connection, delayed until a copy has all that the app had written to its
// volumes by then. The edge does not know the protocol, so any byte, and also the end, may tell the client that a write
// is safe. What arrives during one confirmation shares the next one.
type heldStream struct {
	from    io.ReadCloser
	confirm func() error
	cancel  context.CancelFunc
	reading task.WaitGroup

	chunks  chan []byte // closed when from has ended
	fromErr error       // with which from has ended; valid once chunks is closed

	confirmed [][]byte // may be returned
	err       error    // follows confirmed
}

// holdStream begins to read from an app. The caller must call Close.
func holdStream(ctx context.Context, from io.ReadCloser, confirm func(context.Context) error) *heldStream {
	ctx, cancel := context.WithCancel(ctx)
	s := &heldStream{
		from:    from,
		confirm: func() error { return confirm(ctx) },
		cancel:  cancel,
		chunks:  make(chan []byte, heldChunks),
	}
	s.reading.Go(func() {
		defer close(s.chunks)
		s.fromErr = s.readAhead(ctx)
	})
	return s
}

// readAhead fills chunks, and returns why there are no more.
func (s *heldStream) readAhead(ctx context.Context) error {
	buffer := make([]byte, heldChunkSize)
	for {
		n, err := s.from.Read(buffer)
		if n > 0 {
			select {
			case s.chunks <- bytes.Clone(buffer[:n]):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err != nil {
			return err
		}
	}
}

// Read implements io.Reader.
func (s *heldStream) Read(p []byte) (int, error) {
	if len(s.confirmed) == 0 && s.err == nil {
		s.confirmNext()
	}
	if len(s.confirmed) == 0 {
		return 0, s.err
	}
	n := copy(p, s.confirmed[0])
	s.confirmed[0] = s.confirmed[0][n:]
	if len(s.confirmed[0]) == 0 {
		s.confirmed = s.confirmed[1:]
	}
	return n, nil
}

// confirmNext waits until the app has sent something, and has all of that confirmed.
func (s *heldStream) confirmNext() {
	var batch [][]byte
	var end error
	for end == nil && (len(batch) == 0 || (len(batch) < heldChunks && len(s.chunks) > 0)) {
		chunk, isOpen := <-s.chunks
		if isOpen {
			batch = append(batch, chunk)
		} else {
			end = s.fromErr
		}
	}
	if err := s.confirm(); err != nil {
		s.err = err
		return
	}
	s.confirmed = batch
	s.err = end
}

// Close ends the reading, and closes the connection to the app.
func (s *heldStream) Close() error {
	s.cancel()
	defer s.reading.Wait()
	return s.from.Close()
}
