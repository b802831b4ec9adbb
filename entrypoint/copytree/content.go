package copytree

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	blockSize  = 4 << 10 // the smallest hole of usual file systems
	bufferSize = 256 * blockSize
)

// copyContent copies a regular file. It neither reads the holes of the source nor writes blocks of zeros.
func (c *copier) copyContent(from, to string) (err error) {
	// An app may have put something else in the place of the file.
	source, err := os.OpenFile(from, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.Close()) }()
	if c.clones && reflink(source, target) {
		return nil
	}
	size, err := source.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	for offset := nextData(source, 0, size); offset < size; {
		part := c.buffer[:min(bufferSize, size-offset)]
		n, err := source.ReadAt(part, offset)
		if c.clones && errors.Is(err, io.EOF) { // An app has shortened the file.
			part = part[:n]
			size = offset + int64(n)
		} else if err != nil {
			return pathError("read", from, err)
		}
		if c.clones {
			if err := checkRoom(target); err != nil {
				return err
			}
		}
		if err := writeWithoutZeros(target, part, offset); err != nil {
			return err
		}
		offset = nextData(source, offset+int64(len(part)), size)
	}
	return target.Truncate(size)
}

// nextData returns the position of the first byte at or after offset that is not in a hole. It returns size if the rest
// of the file is a hole.
func nextData(file *os.File, offset, size int64) int64 {
	next, err := file.Seek(offset, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return size
	case err != nil: // the file system does not tell where its holes are
		return offset
	}
	return next
}

// writeWithoutZeros writes each run of blocks that are not all zeros with one call.
func writeWithoutZeros(file *os.File, data []byte, offset int64) error {
	var zeros [blockSize]byte
	start, end := 0, 0
	for block := range slices.Chunk(data, blockSize) {
		if bytes.Equal(block, zeros[:len(block)]) {
			if _, err := file.WriteAt(data[start:end], offset+int64(start)); err != nil {
				return err
			}
			start = end + len(block)
		}
		end += len(block)
	}
	_, err := file.WriteAt(data[start:end], offset+int64(start))
	return err
}
