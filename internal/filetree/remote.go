package filetree

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"waypoint/errs"
)

// A call on a connection is a Request, the messages of its input, and an empty message. Its answer is the messages of
// its output, an empty message, and a result.

// MaxMessage is the size of the largest message, in bytes. gRPC widens a stream's window for a message that does not
// fit, so this is also how much travels in one round trip.
const MaxMessage = 3 << 20

// Conn carries messages. Send and Recv may be called at the same time. Send does not keep its argument, and the result
// of Recv is valid until the next call.
type Conn interface {
	Send(message []byte) error
	Recv() ([]byte, error)
}

type result struct {
	Stats Stats
	Kind  errs.Kind
	Error string
}

// Remote is the Tree that Serve offers at the other end of a connection.
type Remote struct {
	Conn Conn
	// Abort closes the connection, after a failure in the middle of a call. Recv must then return the cause.
	Abort func(cause error)
}

// Do implements Tree. If Unpack fails, Do does not wait for a read from in, which may be a terminal.
func (r Remote) Do(req Request, in io.Reader, out io.Writer) (Stats, error) {
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if err := r.send(req, in); err != nil {
			r.Abort(err)
		}
	}()
	var answer result
	_, err := (&messageReader{conn: r.Conn}).WriteTo(out)
	if err == nil {
		err = receiveJSON(r.Conn, &answer)
	}
	isInStep := err == nil
	if err == nil && answer.Error != "" {
		err = errs.New(answer.Kind, "%s", answer.Error)
		isInStep = req.Action != actionUnpack
	}
	if isInStep {
		<-sent
	} else {
		r.Abort(err)
	}
	return answer.Stats, err
}

// send returns only the errors of the input. If the connection fails, Recv knows the reason.
func (r Remote) send(req Request, in io.Reader) error {
	_ = sendJSON(r.Conn, req)
	messages := &messageWriter{conn: r.Conn}
	size := bufferSize
	if req.Action == actionUnpack {
		size = MaxMessage
	}
	buffered := bufio.NewWriterSize(messages, size)
	if _, err := buffered.ReadFrom(in); err != nil && messages.err == nil {
		return err
	}
	if buffered.Flush() == nil {
		_ = r.Conn.Send(nil)
	}
	return nil
}

// Commit makes Serve return nil. It does not wait for that.
func (r Remote) Commit() error { return sendJSON(r.Conn, Request{Action: actionCommit}) }

// Serve answers the calls of a Remote. It returns nil only after Commit.
func Serve(conn Conn, tree Tree) error {
	out := bufio.NewWriterSize(&messageWriter{conn: conn}, MaxMessage)
	for {
		var req Request
		if err := receiveJSON(conn, &req); err != nil || req.Action == actionCommit {
			return err
		}
		in := &messageReader{conn: conn}
		stats, err := tree.Do(req, in, out)
		answer := result{Stats: stats}
		if err != nil {
			answer.Kind, answer.Error = errs.KindOf(err), err.Error()
		}
		if err := errors.Join(out.Flush(), conn.Send(nil), sendJSON(conn, answer)); err != nil {
			return err
		}
		if _, err := in.WriteTo(io.Discard); err != nil {
			return err
		}
	}
}

func sendJSON(conn Conn, value any) error {
	message, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return conn.Send(message)
}

func receiveJSON(conn Conn, value any) error {
	message, err := conn.Recv()
	if err != nil {
		return err
	}
	return json.Unmarshal(message, value)
}

type messageWriter struct {
	conn Conn
	err  error
}

func (w *messageWriter) Write(p []byte) (int, error) {
	for message := range slices.Chunk(p, MaxMessage) {
		w.err = w.conn.Send(message)
		if w.err != nil {
			return 0, w.err
		}
	}
	return len(p), nil
}

// messageReader reads messages up to an empty one.
type messageReader struct {
	conn Conn
	rest []byte
	err  error
}

// hasMore receives a message if the last one is used up.
func (r *messageReader) hasMore() bool {
	if len(r.rest) == 0 && r.err == nil {
		r.rest, r.err = r.conn.Recv()
		if len(r.rest) == 0 && r.err == nil {
			r.err = io.EOF
		}
	}
	return r.err == nil
}

func (r *messageReader) Read(p []byte) (int, error) {
	if !r.hasMore() {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func (r *messageReader) WriteTo(w io.Writer) (total int64, err error) {
	for r.hasMore() {
		n, err := w.Write(r.rest)
		total += int64(n)
		r.rest = nil
		if err != nil {
			return total, err
		}
	}
	if errors.Is(r.err, io.EOF) {
		return total, nil
	}
	return total, r.err
}

// Pipes is a Conn over two streams of bytes, in which each message follows its length.
type Pipes struct {
	In  io.Reader
	Out io.Writer

	buffer []byte
}

// Send implements Conn.
func (p *Pipes) Send(message []byte) error {
	_, err := p.Out.Write(binary.BigEndian.AppendUint32(nil, uint32(len(message))))
	if err == nil && len(message) > 0 {
		_, err = p.Out.Write(message)
	}
	return err
}

// Recv implements Conn. The end of In is an error of the kind Unavailable.
func (p *Pipes) Recv() ([]byte, error) {
	var header [4]byte
	_, err := io.ReadFull(p.In, header[:])
	if err == nil {
		size := binary.BigEndian.Uint32(header[:])
		if size > MaxMessage {
			return nil, errs.New(errs.Invalid, "a message of %d bytes is too long", size)
		}
		p.buffer = slices.Grow(p.buffer[:0], int(size))[:size]
		_, err = io.ReadFull(p.In, p.buffer)
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "the connection has ended: %v", err)
	}
	return p.buffer, nil
}
