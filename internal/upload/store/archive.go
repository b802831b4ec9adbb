package store

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/encoding/protodelim"

	"waypoint/api/uploadpb"
	"waypoint/errs"
)

// maxManifest is more than a manifest can have, in bytes.
const maxManifest = 64 << 20

// Archive is a folder in the store.
type Archive struct {
	Files   []*uploadpb.File
	file    *os.File
	start   int64   // the offset at which the contents begin
	size    int64   // the total size of the contents
	offsets []int64 // the offset of each file within the contents
}

func openArchive(path string) (*Archive, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, errs.New(errs.Internal, "open an upload: %w", err)
	}
	a := &Archive{file: file}
	if err := a.read(); err != nil {
		return nil, errs.New(errs.Internal, "read upload %s: %w", filepath.Base(path), errors.Join(err, file.Close()))
	}
	return a, nil
}

func (a *Archive) read() error {
	var manifest uploadpb.Manifest
	buffered := bufio.NewReader(a.file)
	if err := (protodelim.UnmarshalOptions{MaxSize: maxManifest}).UnmarshalFrom(buffered, &manifest); err != nil {
		return err
	}
	end, err := a.file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	a.Files = manifest.GetFiles()
	a.start = end - int64(buffered.Buffered())
	for _, f := range a.Files {
		a.offsets = append(a.offsets, a.size)
		a.size += int64(f.GetSize())
	}
	return nil
}

// Contents returns the contents of all files, one after the other.
func (a *Archive) Contents() io.Reader { return io.NewSectionReader(a.file, a.start, a.size) }

// Open returns the content of the file with this index.
func (a *Archive) Open(index int) (io.ReadCloser, error) {
	return io.NopCloser(io.NewSectionReader(a.file, a.start+a.offsets[index], int64(a.Files[index].GetSize()))), nil
}

// Close closes the archive.
func (a *Archive) Close() error { return a.file.Close() }
