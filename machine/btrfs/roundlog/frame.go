package roundlog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
)

// A frame is what one append writes:
//
//	the segment's salt
//	CRC-32C of the rest without the padding    4 bytes
//	the size of the records                    8 bytes
//	the sequence                               8 bytes
//	the records, each followed by its stream
//	zeros up to the next block
//
// No two frames share a block, so a torn write cannot harm an earlier frame. The salt is random and secret, so that the
// remains of an overwritten stream, whose bytes an app has chosen, cannot pass for a frame. Numbers are little-endian,
// and texts and streams follow their sizes.
const (
	blockSize  = 4096
	headerSize = 4 + 8 + 8 // after the salt
)

// frame has the entries of an append, with their streams, and the result.
type frame struct {
	entries []*Entry
	streams [][]byte
	err     error
	done    chan struct{} // closed when err is set
}

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

func padding(size int) int { return -size & (blockSize - 1) }

// encode returns the frame for an offset of a segment, and gives the entries their places.
func (f *frame) encode(salt string, sequence uint64, offset int64) []byte {
	out := append([]byte(salt), make([]byte, headerSize)...)
	number := func(n uint64) { out = binary.LittleEndian.AppendUint64(out, n) }
	text := func(value []byte) {
		number(uint64(len(value)))
		out = append(out, value...)
	}
	for i, e := range f.entries {
		text([]byte(e.Volume))
		text([]byte(e.Name))
		text(e.Identity[:])
		text(e.Parent[:])
		number(e.Room)
		number(uint64(len(e.Deleted)))
		for _, name := range e.Deleted {
			text([]byte(name))
		}
		text(f.streams[i])
		e.Sequence = sequence
		e.size = int64(len(f.streams[i]))
		e.offset = offset + int64(len(out)) - e.size
	}
	header := out[len(salt):]
	binary.LittleEndian.PutUint64(header[4:], uint64(len(header)-headerSize))
	binary.LittleEndian.PutUint64(header[12:], sequence)
	binary.LittleEndian.PutUint32(header, checksum(header[4:]))
	return append(out, make([]byte, padding(len(out)))...)
}

// decodeSegment returns the entries of all whole frames in a segment.
func decodeSegment(salt string, data []byte) (entries []*Entry) {
	for offset := 0; offset < len(data); {
		found, end := decodeFrame(salt, data, offset)
		entries = append(entries, found...)
		offset = max(end+padding(end), offset+blockSize)
	}
	return entries
}

// decodeFrame returns the entries of the frame at an offset, and where it ends. It returns neither if no whole frame
// begins there.
func decodeFrame(salt string, data []byte, offset int) (entries []*Entry, end int) {
	header, hasSalt := bytes.CutPrefix(data[offset:], []byte(salt))
	if !hasSalt || len(header) < headerSize {
		return nil, 0
	}
	size := binary.LittleEndian.Uint64(header[4:])
	if size > uint64(len(header)-headerSize) || checksum(header[4:headerSize+size]) != binary.LittleEndian.Uint32(header) {
		return nil, 0
	}
	end = offset + len(salt) + headerSize + int(size)
	in := decoder{rest: header[headerSize:][:size]}
	for len(in.rest) > 0 {
		e := &Entry{Sequence: binary.LittleEndian.Uint64(header[12:])}
		e.Volume = string(in.text())
		e.Name = string(in.text())
		copy(e.Identity[:], in.text())
		copy(e.Parent[:], in.text())
		e.Room = in.number()
		for left := in.number(); left > 0 && !in.isShort; left-- {
			e.Deleted = append(e.Deleted, string(in.text()))
		}
		e.size = int64(len(in.text()))
		e.offset = int64(end-len(in.rest)) - e.size
		entries = append(entries, e)
	}
	if in.isShort {
		return nil, 0
	}
	return entries, end
}

// decoder reads the fields of records. Beyond their end it returns zero values.
type decoder struct {
	rest    []byte
	isShort bool
}

func (d *decoder) take(size uint64) (taken []byte) {
	if size > uint64(len(d.rest)) {
		*d = decoder{isShort: true}
		return nil
	}
	taken, d.rest = d.rest[:size], d.rest[size:]
	return taken
}

func (d *decoder) number() uint64 {
	var value [8]byte
	copy(value[:], d.take(8))
	return binary.LittleEndian.Uint64(value[:])
}

func (d *decoder) text() []byte { return d.take(d.number()) }
