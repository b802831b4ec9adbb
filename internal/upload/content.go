package upload

import (
	"bytes"
	"crypto/sha256"
	"io"

	"github.com/klauspost/compress/zstd"

	"waypoint/api/uploadpb"
	"waypoint/errs"
)

// chunk is how many bytes of content one message has, before compression.
const chunk = 1 << 20

// Writer compresses content and sends it in chunks.
type Writer struct {
	send    func(zstd []byte) error
	encoder *zstd.Encoder
	buf     []byte
}

// NewWriter returns a writer that calls send with each chunk. Flush sends the last one.
func NewWriter(send func(zstd []byte) error) (*Writer, error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return nil, errs.New(errs.Internal, "compress files: %w", err)
	}
	return &Writer{send: send, encoder: encoder, buf: make([]byte, 0, chunk)}, nil
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	for written := 0; ; {
		n := min(len(p)-written, chunk-len(w.buf))
		w.buf = append(w.buf, p[written:written+n]...)
		written += n
		if written == len(p) {
			return written, nil
		}
		if err := w.Flush(); err != nil {
			return written, err
		}
	}
}

// Flush sends what was written and not yet sent.
func (w *Writer) Flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	// A new slice each time: gRPC may keep a message after Send has returned.
	err := w.send(w.encoder.EncodeAll(w.buf, nil))
	w.buf = w.buf[:0]
	return err
}

// Reader is the content that a Writer sends. A chunk that is larger than a Writer's is an
// error, however small it is when compressed.
type Reader struct {
	receive func() (zstd []byte, err error)
	decoder *zstd.Decoder
	buf     []byte
	rest    []byte // the part of buf that has not been read yet
}

// NewReader returns a reader of the chunks that receive returns until io.EOF.
func NewReader(receive func() (zstd []byte, err error)) (*Reader, error) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(chunk))
	if err != nil {
		return nil, errs.New(errs.Internal, "decompress files: %w", err)
	}
	return &Reader{receive: receive, decoder: decoder}, nil
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		data, err := r.receive()
		if err != nil {
			return 0, err
		}
		if r.buf, err = r.decoder.DecodeAll(data, r.buf[:0]); err != nil {
			return 0, errs.New(errs.Invalid, "decompress files: %w", err)
		}
		if len(r.buf) == 0 {
			return 0, errs.New(errs.Invalid, "the sender has sent an empty chunk")
		}
		r.rest = r.buf
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Copy copies the content of a file from a stream of contents, and checks it.
func Copy(to io.Writer, from io.Reader, f *uploadpb.File) error {
	hash := sha256.New()
	n, err := io.CopyN(io.MultiWriter(to, hash), from, int64(f.GetSize()))
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return errs.New(errs.Unavailable, "the sender stopped after %d of %d bytes of %s", n, f.GetSize(), f.GetPath())
	}
	if err != nil {
		return err
	}
	if !bytes.Equal(hash.Sum(nil), f.GetSha256()) {
		return errs.New(errs.Conflict, "%s changed while it was sent: try again, or name it in .dockerignore",
			f.GetPath())
	}
	return nil
}
