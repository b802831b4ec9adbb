package image

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// layer is a layer that has been compressed once, whereas the library's own layers are compressed again whenever they
// are read. The compression is gzip, because older engines cannot read zstd.
type layer struct {
	digest, diffID v1.Hash
	size           int64 // the compressed size in bytes
	open           func() (io.ReadCloser, error)
}

var _ v1.Layer = (*layer)(nil)

func (l *layer) Digest() (v1.Hash, error)             { return l.digest, nil }
func (l *layer) DiffID() (v1.Hash, error)             { return l.diffID, nil }
func (l *layer) Size() (int64, error)                 { return l.size, nil }
func (l *layer) MediaType() (types.MediaType, error)  { return types.DockerLayer, nil }
func (l *layer) Compressed() (io.ReadCloser, error)   { return l.open() }
func (l *layer) Uncompressed() (io.ReadCloser, error) { return unzip(l.open()) }

// FileLayer writes a layer to a new file, which must exist as long as the layer is used. write
// writes the layer's tar archive.
func FileLayer(path string, write func(io.Writer) error) (v1.Layer, error) {
	return store(path, func(file io.Writer) (*layer, error) { return compress(file, gzip.BestSpeed, write) })
}

// These are the first bytes of compressed data.
const (
	gzipMagic = "\x1f\x8b"
	zstdMagic = "\x28\xb5\x2f\xfd"
)

// storeLayer is like FileLayer, for a layer that may be compressed with gzip or zstd. A layer with gzip is stored as it
// is, so its diffID is not known and stays zero.
func storeLayer(path string, source *bufio.Reader) (*layer, error) {
	start, _ := source.Peek(len(zstdMagic))
	if bytes.HasPrefix(start, []byte(gzipMagic)) {
		return store(path, func(file io.Writer) (*layer, error) {
			digest := sha256.New()
			size, err := io.Copy(io.MultiWriter(file, digest), source)
			return &layer{digest: sum(digest), size: size}, err
		})
	}
	content := io.Reader(source)
	if string(start) == zstdMagic {
		plain, err := zstd.NewReader(source)
		if err != nil {
			return nil, err
		}
		defer plain.Close()
		content = plain
	}
	return store(path, func(file io.Writer) (*layer, error) {
		return compress(file, gzip.BestSpeed, func(w io.Writer) error {
			_, err := io.Copy(w, content)
			return err
		})
	})
}

func store(path string, fill func(file io.Writer) (*layer, error)) (*layer, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	result, err := fill(file)
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return nil, err
	}
	result.open = func() (io.ReadCloser, error) { return os.Open(path) }
	return result, nil
}

// memoryLayer is like FileLayer, but keeps the layer in memory. It is for small layers.
func memoryLayer(write func(io.Writer) error) (v1.Layer, error) {
	var content bytes.Buffer
	result, err := compress(&content, gzip.DefaultCompression, write)
	if err != nil {
		return nil, err
	}
	result.open = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content.Bytes())), nil }
	return result, nil
}

func compress(to io.Writer, level int, write func(io.Writer) error) (*layer, error) {
	digest := sha256.New()
	diffID := sha256.New()
	var size counter
	zip, err := gzip.NewWriterLevel(io.MultiWriter(to, digest, &size), level)
	if err != nil {
		return nil, err
	}
	if err := write(io.MultiWriter(zip, diffID)); err != nil {
		return nil, err
	}
	if err := zip.Close(); err != nil {
		return nil, err
	}
	return &layer{digest: sum(digest), diffID: sum(diffID), size: int64(size)}, nil
}

func sum(h hash.Hash) v1.Hash {
	return v1.Hash{Algorithm: "sha256", Hex: hex.EncodeToString(h.Sum(nil))}
}

type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// unzip returns the decompressed content. Closing the result closes the compressed reader.
func unzip(compressed io.ReadCloser, err error) (io.ReadCloser, error) {
	if err != nil {
		return nil, err
	}
	content, err := gzip.NewReader(compressed)
	if err != nil {
		compressed.Close()
		return nil, fmt.Errorf("decompress the layer: %w", err)
	}
	return struct {
		io.Reader
		io.Closer
	}{content, compressed}, nil
}
