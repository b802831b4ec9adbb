package block

import (
	"encoding/binary"
	"errors"
	"io"
	"os"

	"google.golang.org/protobuf/proto"

	"waypoint/api/loghistorypb"
)

// A file is a series of frames. Each has the magic, the length and the checksum of an index, the index, and the
// data of its blocks.
const (
	magic      = "wpl1"
	prefixSize = 12
	maxIndex   = 16 << 20
)

// AppendFrame appends blocks as a frame.
func AppendFrame(to []byte, blocks []*loghistorypb.Block) ([]byte, error) {
	index := &loghistorypb.Index{}
	for _, b := range blocks {
		index.Headers = append(index.Headers, b.GetHeader())
	}
	encoded, err := proto.Marshal(index)
	if err != nil {
		return to, err
	}
	to = binary.BigEndian.AppendUint32(append(to, magic...), uint32(len(encoded)))
	to = append(binary.BigEndian.AppendUint32(to, checksum(encoded)), encoded...)
	for _, b := range blocks {
		to = append(to, b.GetData()...)
	}
	return to, nil
}

// AppendFile appends frames to a file, which it creates if necessary. It does not wait for the disk. After an error
// the file may end in a torn frame, and frames that are appended after a torn frame cannot be read.
func AppendFile(path string, frames []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(frames)
	return errors.Join(err, f.Close())
}

// Walk calls visit for each block in the frames between two offsets of a file, with the offset of the block's data.
// It stops when visit returns false, and at the first frame that is torn or damaged.
func Walk(file io.ReaderAt, from, to int64, visit func(h *loghistorypb.Header, offset int64) bool) {
	var prefix [prefixSize]byte
	for from < to {
		if _, err := file.ReadAt(prefix[:], from); err != nil || string(prefix[:4]) != magic {
			return
		}
		size := int64(binary.BigEndian.Uint32(prefix[4:]))
		from += prefixSize
		if size > min(maxIndex, to-from) {
			return
		}
		encoded := make([]byte, size)
		if _, err := file.ReadAt(encoded, from); err != nil {
			return
		}
		index := &loghistorypb.Index{}
		if checksum(encoded) != binary.BigEndian.Uint32(prefix[8:]) || proto.Unmarshal(encoded, index) != nil {
			return
		}
		from += size
		for _, h := range index.GetHeaders() {
			fits := int64(h.GetSize()) <= min(maxSize, to-from)
			hasLines := h.GetFirst() != 0 && h.GetFirst() <= h.GetLast()
			if !fits || !hasLines || !visit(h, from) {
				return
			}
			from += int64(h.GetSize())
		}
	}
}

// Read reads the block that Walk has found at an offset.
func Read(file io.ReaderAt, h *loghistorypb.Header, offset int64) (*loghistorypb.Block, error) {
	b := &loghistorypb.Block{Header: h, Data: make([]byte, h.GetSize())}
	_, err := file.ReadAt(b.GetData(), offset)
	return b, err
}
