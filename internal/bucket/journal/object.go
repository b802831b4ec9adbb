package journal

import (
	"bufio"
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"waypoint/api/journalpb"
	"waypoint/errs"
	"waypoint/internal/bucket"
	"waypoint/internal/task"
)

// An entry is encrypted with age and compressed with Zstandard. Inside are sections: a journalpb.Entry, the stream of each
// volume that has changed, and a signature of the object's name and all before it. A section is a series of chunks, each
// of which begins with its length in four bytes. An empty chunk ends the section.

const (
	// SmallBytes is the size up to which an entry may take any time, and release 0.5 can read it.
	SmallBytes = 256 << 20
	// MaxBytes is the size of the largest entry. Both sizes count the bytes before compression.
	MaxBytes = 16 << 30

	maxHeader = 1 << 20
	// window bounds the memory of the compression.
	window = 1 << 20
)

// ErrTooLarge means that an entry would have more than MaxBytes, or has used up Journal.LargeLimit.
var ErrTooLarge = errors.New("too much has changed at once")

// Journal is the journal of one workspace in one of the cluster's folders.
type Journal struct {
	Client                     *bucket.Client
	Folder, Project, Workspace string
	// LargeLimit is how long the upload of an entry may take if that has more than SmallBytes.
	LargeLimit time.Duration
	Downloads  *Downloads // may be nil
	Budget     *Budget    // limits Steps and their ChangeAt; may be nil

	listed map[string]bucket.Object // what this call has listed, by the paths in the journal; it may be nil
}

// Entry is an entry without its streams.
type Entry struct {
	Name Name
	*journalpb.Entry
}

func root(folder string) string { return path.Join(folder, "journal") }

func (j Journal) dir() string { return path.Join(root(j.Folder), j.Project, j.Workspace) }

func (j Journal) object(name fmt.Stringer) string { return path.Join(j.dir(), name.String()) }

// signature is needed because anybody who knows the public key can encrypt an object for the bucket.
func (j Journal) signature(name fmt.Stringer, content hash.Hash) string {
	identity := bucket.IdentityOf(j.Client.Secrets(), j.Folder)
	return bucket.Derive(identity, fmt.Sprintf("journal %q %x", j.object(name), content.Sum(nil)))
}

// Write stores an entry, and returns its size after compression. It calls stream for each volume that has changed, in
// their order. It may fail with ErrTooLarge. After any other failure, the entry may still appear.
func (j Journal) Write(ctx context.Context, e Entry, stream func(*journalpb.Volume, io.Writer) error) (uint64, error) {
	return j.write(ctx, e.Name, e.Entry, stream)
}

func (j Journal) write(
	ctx context.Context, name fmt.Stringer, e *journalpb.Entry, stream func(*journalpb.Volume, io.Writer) error,
) (uint64, error) {
	content, w := io.Pipe()
	compressed := &countingWriter{w: w}
	var encoding task.WaitGroup
	encoding.Go(func() {
		w.CloseWithError(task.Protect(func() error { return j.encode(compressed, name, e, stream) }))
	})
	err := j.Client.Put(ctx, j.object(name), content)
	content.Close()
	encoding.Wait()
	return compressed.bytes, err
}

func (j Journal) encode(w io.Writer, name fmt.Stringer, e *journalpb.Entry, stream func(*journalpb.Volume, io.Writer) error) error {
	header, err := proto.Marshal(e)
	if err != nil {
		return err
	}
	compressor, err := zstd.NewWriter(w,
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	if err != nil {
		return err
	}
	sum := sha256.New()
	out := &sectionWriter{w: io.MultiWriter(compressor, sum), growsUntil: time.Now().Add(j.LargeLimit)}
	if err := out.section(header); err != nil {
		return err
	}
	for _, v := range e.Changed() {
		if err := stream(v, out); err != nil {
			return fmt.Errorf("volume %s: %w", v.GetName(), err)
		}
		if err := out.section(nil); err != nil {
			return err
		}
	}
	if err := out.section([]byte(j.signature(name, sum))); err != nil {
		return err
	}
	return compressor.Close()
}

// Read returns an entry, and calls visit with each of its streams. Those may be damaged or forged unless Read succeeds.
// Visit may be nil. IsFault tells the errors that are due to the object from those of the connection.
func (j Journal) Read(ctx context.Context, name Name, visit func(*journalpb.Volume, io.Reader) error) (Entry, error) {
	e, err := j.read(ctx, name, nil, visit)
	return Entry{Name: name, Entry: e}, err
}

// read is like Read for any object of the journal. Its content is nil unless the caller has fetched that.
func (j Journal) read(
	ctx context.Context, name fmt.Stringer, content []byte, visit func(*journalpb.Volume, io.Reader) error,
) (e *journalpb.Entry, err error) {
	if content == nil {
		content, err = j.fetchSmall(ctx, name)
	}
	object := io.NopCloser(bytes.NewReader(content))
	if content == nil && err == nil {
		object, err = j.Client.Get(ctx, j.object(name))
	}
	if errs.Is(err, errs.NotFound) {
		return nil, j.fault(name, "is missing")
	}
	if err == nil {
		defer object.Close()
		e, err = j.decode(object, name, visit)
	}
	if errors.Is(err, bucket.ErrDamaged) || errors.Is(err, bucket.ErrOtherKey) {
		return nil, j.fault(name, "is damaged, or is not the one that the cluster has written under that name")
	}
	return e, err
}

func (j Journal) decode(object io.Reader, name fmt.Stringer, visit func(*journalpb.Volume, io.Reader) error) (*journalpb.Entry, error) {
	source := &watchedReader{r: object}
	decompressor, err := zstd.NewReader(source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window))
	if err != nil {
		return nil, err
	}
	defer decompressor.Close()
	sum := sha256.New()
	in := &sectionReader{r: io.TeeReader(io.LimitReader(bufio.NewReader(decompressor), MaxBytes), sum), source: source}

	e := &journalpb.Entry{}
	header, err := in.section(maxHeader)
	if err != nil {
		return nil, err
	}
	if proto.Unmarshal(header, e) != nil {
		return nil, bucket.ErrDamaged
	}
	for _, v := range e.Changed() {
		in.next()
		if visit != nil {
			err = visit(v, in)
		}
		if err == nil {
			_, err = io.Copy(io.Discard, in)
		}
		if err != nil {
			return e, err
		}
	}
	wanted := j.signature(name, sum)
	signature, err := in.section(int64(len(wanted)))
	if err == nil && !hmac.Equal(signature, []byte(wanted)) {
		err = bucket.ErrDamaged
	}
	return e, err
}

// fault is the error for an entry that is missing or damaged.
type fault string

func (f fault) Error() string { return string(f) }

// IsFault reports whether an error names an entry that is missing or damaged.
func IsFault(err error) bool { return errors.As(err, new(fault)) }

func (j Journal) fault(name fmt.Stringer, what string) error {
	return fault("the object " + j.object(name) + " " + what)
}

type countingWriter struct {
	w     io.Writer
	bytes uint64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	c.bytes += uint64(len(p))
	return c.w.Write(p)
}

// sectionWriter makes a chunk of each write.
type sectionWriter struct {
	w          io.Writer
	bytes      int64
	growsUntil time.Time
}

func (s *sectionWriter) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	return len(p), s.chunk(p)
}

// section writes the last bytes of a section, and ends it.
func (s *sectionWriter) section(last []byte) error {
	if _, err := s.Write(last); err != nil {
		return err
	}
	return s.chunk(nil)
}

func (s *sectionWriter) chunk(data []byte) error {
	length := binary.BigEndian.AppendUint32(nil, uint32(len(data)))
	s.bytes += int64(len(length) + len(data))
	if s.bytes > MaxBytes || (s.bytes > SmallBytes && !time.Now().Before(s.growsUntil)) {
		return ErrTooLarge
	}
	if _, err := s.w.Write(length); err != nil {
		return err
	}
	_, err := s.w.Write(data)
	return err
}

// watchedReader remembers a failure of the download, which the decompression could make look like damage.
type watchedReader struct {
	r   io.Reader
	err error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}

// sectionReader reads one section at a time, which ends with io.EOF.
type sectionReader struct {
	r       io.Reader
	source  *watchedReader
	left    int // of the chunk
	isAtEnd bool
}

// next goes on to the next section.
func (s *sectionReader) next() { s.isAtEnd = false }

// section returns the next section, which counts as damaged if it has more bytes than a limit.
func (s *sectionReader) section(limit int64) ([]byte, error) {
	s.next()
	data, err := io.ReadAll(io.LimitReader(s, limit+1))
	if err == nil && !s.isAtEnd {
		err = bucket.ErrDamaged
	}
	return data, err
}

func (s *sectionReader) Read(p []byte) (int, error) {
	if s.left == 0 && !s.isAtEnd {
		var length [4]byte
		if _, err := io.ReadFull(s.r, length[:]); err != nil {
			return 0, s.failure()
		}
		s.left = int(binary.BigEndian.Uint32(length[:]))
		s.isAtEnd = s.left == 0
	}
	if s.isAtEnd {
		return 0, io.EOF
	}
	n, err := io.ReadFull(s.r, p[:min(len(p), s.left)])
	s.left -= n
	if err != nil {
		return n, s.failure()
	}
	return n, nil
}

func (s *sectionReader) failure() error {
	if s.source.err != nil {
		return s.source.err
	}
	return bucket.ErrDamaged
}
