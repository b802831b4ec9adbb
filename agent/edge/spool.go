package edge

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"waypoint/internal/task"
)

// This file keeps slow clients away from an app's workers, of which many apps have few. The app gets a request when all
// of it has arrived, and can write its answer faster than the client reads. What does not fit passes through.

const (
	// maxSpool bounds what is kept of one request or answer, and maxSpooled what a server keeps of all, in bytes.
	maxSpool   = 4 << 20
	maxSpooled = 128 << 20
	// pieceCost is added for each piece that is kept, so that a trickle of single bytes is bounded too.
	pieceCost = 64
	// spoolAfter is how long an answer passes through before the rest of it is read ahead. That costs a copy of
	// each byte, and the answers to fast clients have ended by then, also on busy cores.
	spoolAfter = 300 * time.Millisecond
)

// charge counts a piece toward maxSpooled, and returns its cost. It also reports whether there is room for another.
func (b *buffers) charge(piece []byte) (cost int64, hasRoom bool) {
	cost = int64(len(piece)) + pieceCost
	return cost, b.spooled.Add(cost) < maxSpooled
}

func (b *buffers) refund(cost int64) {
	if cost > 0 {
		b.spooled.Add(-cost)
	}
}

// receive reads the body of a request as far as it is kept. It returns all of the body, and whether it has arrived.
func (x *exchange) receive(out *http.Request) (body io.Reader, isWhole bool, err error) {
	if out.Body == nil {
		return nil, true, nil
	}

	// A body of unknown length may be a stream that waits for the answer. With "Expect", the app decides if it is sent.
	b := &x.edge.buffers
	if out.ContentLength < 0 || out.ContentLength > maxSpool || isGRPC(out) || out.Header["Expect"] != nil {
		return out.Body, false, nil
	}

	buf := b.get(-1)
	defer b.put(buf)
	var pieces net.Buffers
	var received int64
	for hasRoom := b.spooled.Load() < maxSpooled; hasRoom; {
		n, err := io.ReadFull(out.Body, buf)
		pieces = append(pieces, bytes.Clone(buf[:n]))
		received += int64(n)

		var cost int64
		cost, hasRoom = b.charge(buf[:n])
		x.charged += cost

		// ReadFull calls a short last piece unexpected, which is also what net/http calls a body that is cut off.
		if err != nil && received == out.ContentLength {
			return &pieces, true, nil
		}
		if err != nil {
			return nil, false, err
		}
	}
	return io.MultiReader(&pieces, out.Body), false, nil
}

// spool lets the body of an answer be read ahead if that can free the app. A small one fits into the kernel's buffers.
func (b *buffers) spool(response *http.Response) {
	length := response.ContentLength
	if response.Body != http.NoBody && (length < 0 || (length > bufferSize && length <= maxSpool)) {
		s := &spooledBody{from: response.Body, buffers: b}
		s.changed.L = &s.mu
		response.Body = s
	}
}

// spooledBody is the body of an answer. If it lasts for spoolAfter, a goroutine takes over reading from the app.
type spooledBody struct {
	from    io.ReadCloser
	buffers *buffers
	// reading is held during each Read of from, until its result is in order.
	reading sync.Mutex

	mu      sync.Mutex
	changed sync.Cond
	timer   *time.Timer // nil before the first Read, since the proxy uses the answer's trailers until then
	isAhead bool        // the goroutine has taken over
	pieces  [][]byte
	cost    int64 // of the pieces
	err     error // with which from has ended
}

// Read implements io.Reader.
func (s *spooledBody) Read(p []byte) (int, error) {
	if n, isDone, err := s.readDirectly(p); isDone {
		return n, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pieces) == 0 && s.err == nil {
		s.changed.Wait()
	}
	if len(s.pieces) == 0 {
		return 0, s.err
	}

	n := copy(p, s.pieces[0])
	freed := int64(n)
	s.pieces[0] = s.pieces[0][n:]
	if len(s.pieces[0]) == 0 {
		s.pieces[0] = nil
		s.pieces = s.pieces[1:]
		freed += pieceCost
	}
	s.cost -= freed
	s.buffers.refund(freed)
	s.changed.Broadcast()
	return n, nil
}

// readDirectly reads from the app, unless the goroutine has taken over.
func (s *spooledBody) readDirectly(p []byte) (n int, isDone bool, err error) {
	s.reading.Lock()
	defer s.reading.Unlock()
	s.mu.Lock()
	if s.timer == nil {
		s.timer = time.AfterFunc(spoolAfter, func() { task.Start(s.readAhead, func(err error) { s.add(nil, err) }) })
	}
	isAhead := s.isAhead
	s.mu.Unlock()
	if isAhead {
		return 0, false, nil
	}

	n, err = s.from.Read(p)
	if err != nil {
		s.add(nil, err)
	}
	return n, true, err
}

// readAhead reads the rest of the body, as far as there is room.
func (s *spooledBody) readAhead() {
	s.reading.Lock()
	s.mu.Lock()
	s.isAhead = true
	s.mu.Unlock()
	s.reading.Unlock()

	buf := s.buffers.get(-1)
	defer s.buffers.put(buf)
	for s.awaitRoom() {
		n, err := s.from.Read(buf)
		s.add(bytes.Clone(buf[:n]), err)
	}
}

// awaitRoom reports whether more is to be read. One piece always has room, so that the answer goes on.
func (s *spooledBody) awaitRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.err == nil && len(s.pieces) > 0 && (s.cost >= maxSpool || s.buffers.spooled.Load() >= maxSpooled) {
		s.changed.Wait()
	}
	return s.err == nil
}

// add keeps the result of a Read, unless the body has ended.
func (s *spooledBody) add(piece []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}

	if len(piece) > 0 {
		cost, _ := s.buffers.charge(piece)
		s.cost += cost
		s.pieces = append(s.pieces, piece)
	}
	s.err = err
	s.changed.Broadcast()
}

// Close implements io.Closer. It ends a Read of the goroutine.
func (s *spooledBody) Close() error {
	s.mu.Lock()
	if s.timer != nil {
		s.timer.Stop()
	}
	s.buffers.refund(s.cost)
	s.pieces, s.cost, s.err = nil, 0, http.ErrBodyReadAfterClose
	s.changed.Broadcast()
	s.mu.Unlock()

	return s.from.Close()
}
