// Package chunk reads and writes bytes that travel as the messages of a stream. It must not know those messages.
package chunk

import (
	"bytes"
	"io"
	"slices"
)

// maxSize is the limit that the API has for the data in one message.
const maxSize = 64 << 10

// Writer sends what is written to it in chunks. The function may keep a chunk, as gRPC does.
type Writer func(data []byte) error

// Write implements io.Writer.
func (send Writer) Write(p []byte) (written int, err error) {
	for data := range slices.Chunk(p, maxSize) {
		if err := send(bytes.Clone(data)); err != nil {
			return written, err
		}
		written += len(data)
	}
	return written, nil
}

// NewReader returns a reader of the chunks that receive returns until its first error, such as io.EOF.
func NewReader(receive func() ([]byte, error)) io.Reader { return &reader{receive: receive} }

type reader struct {
	receive func() ([]byte, error)
	rest    []byte
	err     error
}

func (r *reader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.receive()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
