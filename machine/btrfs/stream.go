package btrfs

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"waypoint/errs"
)

// A stream is that of "btrfs send" in version 1, with one command of version 2, which makes holes.
const (
	streamHeader = "btrfs-stream\x00\x01\x00\x00\x00"

	// A command begins with the length of its attributes, its kind and a checksum. An attribute begins with its
	// kind and its length.
	commandHeaderSize   = 10
	attributeHeaderSize = 4
	maxCommandSize      = 64 << 10
	// maxData leaves room for the path in a command that writes.
	maxData = 48 << 10
)

// These are the kinds of commands that the package looks at.
const (
	cmdSubvolume    = 1
	cmdSnapshot     = 2
	cmdMakeFile     = 3
	cmdMakeDir      = 4
	cmdRename       = 9
	cmdLink         = 10
	cmdUnlink       = 11
	cmdRemoveDir    = 12
	cmdSetXattr     = 13
	cmdRemoveXattr  = 14
	cmdWrite        = 15
	cmdClone        = 16
	cmdTruncate     = 17
	cmdChmod        = 18
	cmdChown        = 19
	cmdTimes        = 20
	cmdEnd          = 21
	cmdUpdateExtent = 22
	cmdFallocate    = 23
)

// These are the kinds of attributes that the package looks at.
const (
	attrUUID          = 1
	attrSize          = 4
	attrMode          = 5
	attrOwner         = 6
	attrGroup         = 7
	attrModifyTime    = 10
	attrAccessTime    = 11
	attrXattrName     = 13
	attrXattrData     = 14
	attrPath          = 15
	attrPathTo        = 16
	attrPathLink      = 17
	attrOffset        = 18
	attrData          = 19
	attrCloneUUID     = 20
	attrClonePath     = 22
	attrCloneOffset   = 23
	attrCloneSize     = 24
	attrFallocateMode = 25
)

// punchHole is FALLOC_FL_KEEP_SIZE with FALLOC_FL_PUNCH_HOLE.
const punchHole = 3

type attribute struct {
	kind  uint16
	value []byte
}

type command struct {
	kind       uint16
	attributes []attribute
}

// get returns the value of an attribute, or nil.
func (c command) get(kind uint16) []byte {
	for _, a := range c.attributes {
		if a.kind == kind {
			return a.value
		}
	}
	return nil
}

func (c command) text(kind uint16) string { return string(c.get(kind)) }

func (c command) number(kind uint16) uint64 {
	var value [8]byte
	copy(value[:], c.get(kind))
	return binary.LittleEndian.Uint64(value[:])
}

func (c command) uuid(kind uint16) (value uuid) {
	copy(value[:], c.get(kind))
	return value
}

// with returns the command with another value of an attribute.
func (c command) with(kind uint16, value []byte) command {
	others := slices.DeleteFunc(slices.Clone(c.attributes), func(a attribute) bool { return a.kind == kind })
	return command{c.kind, append(others, attribute{kind, value})}
}

// clone returns a command that shares no memory with c.
func (c command) clone() command {
	c.attributes = slices.Clone(c.attributes)
	for i, a := range c.attributes {
		c.attributes[i].value = slices.Clone(a.value)
	}
	return c
}

func writeCommand(path string, offset uint64, data []byte) command {
	return command{cmdWrite, []attribute{
		{attrPath, []byte(path)},
		{attrOffset, binary.LittleEndian.AppendUint64(nil, offset)},
		{attrData, data},
	}}
}

func holeCommand(path string, offset, size uint64) command {
	return command{cmdFallocate, []attribute{
		{attrPath, []byte(path)},
		{attrFallocateMode, binary.LittleEndian.AppendUint32(nil, punchHole)},
		{attrOffset, binary.LittleEndian.AppendUint64(nil, offset)},
		{attrSize, binary.LittleEndian.AppendUint64(nil, size)},
	}}
}

// checksum is CRC-32C without its two inversions. The place of the checksum in the command must be zero.
func checksum(encoded []byte) uint32 {
	return ^crc32.Update(^uint32(0), crc32.MakeTable(crc32.Castagnoli), encoded)
}

func errDamaged(why string) error { return errs.New(errs.Invalid, "the stream is damaged: %s", why) }

// readStream visits each command up to and including the last one. A command's memory is used again for the next.
func readStream(r io.Reader, visit func(command) error) error {
	r = bufio.NewReader(r)
	buffer := make([]byte, maxCommandSize)
	if err := readFull(r, buffer[:len(streamHeader)]); err != nil {
		return err
	}
	if string(buffer[:len(streamHeader)]) != streamHeader {
		return errDamaged("it has an unknown format")
	}
	for {
		c, err := readCommand(r, buffer)
		if err != nil {
			return err
		}
		if err := visit(c); err != nil || c.kind == cmdEnd {
			return err
		}
	}
}

func readFull(r io.Reader, buffer []byte) error {
	_, err := io.ReadFull(r, buffer)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return fmt.Errorf("read the stream: %w", err)
	}
	return nil
}

func readCommand(r io.Reader, buffer []byte) (command, error) {
	header := buffer[:commandHeaderSize]
	if err := readFull(r, header); err != nil {
		return command{}, err
	}
	size := binary.LittleEndian.Uint32(header)
	if size > maxCommandSize-commandHeaderSize {
		return command{}, errDamaged("a command is too long")
	}
	rest := buffer[commandHeaderSize:][:size]
	if err := readFull(r, rest); err != nil {
		return command{}, err
	}
	sum := binary.LittleEndian.Uint32(header[6:])
	clear(header[6:])
	if sum != checksum(buffer[:commandHeaderSize+size]) {
		return command{}, errDamaged("a checksum is wrong")
	}
	c := command{kind: binary.LittleEndian.Uint16(header[4:])}
	for len(rest) > 0 {
		if len(rest) < attributeHeaderSize {
			return command{}, errDamaged("an attribute is cut off")
		}
		kind := binary.LittleEndian.Uint16(rest)
		end := attributeHeaderSize + int(binary.LittleEndian.Uint16(rest[2:]))
		if end > len(rest) || kind > attrFallocateMode || c.get(kind) != nil {
			return command{}, errDamaged("an attribute is cut off, unknown or repeated")
		}
		c.attributes = append(c.attributes, attribute{kind, rest[attributeHeaderSize:end]})
		rest = rest[end:]
	}
	return c, nil
}

// streamWriter writes a stream. It buffers until the last command.
type streamWriter struct {
	w       *bufio.Writer
	encoded []byte
}

func newStreamWriter(w io.Writer) *streamWriter {
	buffered := bufio.NewWriterSize(w, 2*maxCommandSize)
	_, _ = buffered.WriteString(streamHeader) // it fits into the buffer
	return &streamWriter{w: buffered}
}

func (s *streamWriter) write(c command) error {
	encoded := append(s.encoded[:0], make([]byte, commandHeaderSize)...)
	for _, a := range c.attributes {
		encoded = binary.LittleEndian.AppendUint16(encoded, a.kind)
		encoded = binary.LittleEndian.AppendUint16(encoded, uint16(len(a.value)))
		encoded = append(encoded, a.value...)
	}
	binary.LittleEndian.PutUint32(encoded, uint32(len(encoded)-commandHeaderSize))
	binary.LittleEndian.PutUint16(encoded[4:], c.kind)
	binary.LittleEndian.PutUint32(encoded[6:], checksum(encoded))
	s.encoded = encoded
	if _, err := s.w.Write(encoded); err != nil || c.kind != cmdEnd {
		return err
	}
	return s.w.Flush()
}
