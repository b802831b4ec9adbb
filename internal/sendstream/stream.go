// Package sendstream reads and writes the streams of "btrfs send", and applies them to a directory on any file system.
// It must not know stores, subvolumes or where a stream comes from.
package sendstream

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
	// firstBufferSize is small, because most streams are, and a busy machine has hundreds of them each second.
	firstBufferSize = 8 << 10
)

// MaxData is how many bytes a command that writes can have. It leaves room for the path.
const MaxData = 48 << 10

// These are the kinds of commands.
const (
	CmdSubvolume    = 1
	CmdSnapshot     = 2
	CmdMakeFile     = 3
	CmdMakeDir      = 4
	CmdMakeDevice   = 5
	CmdMakeFIFO     = 6
	CmdMakeSocket   = 7
	CmdSymlink      = 8
	CmdRename       = 9
	CmdLink         = 10
	CmdUnlink       = 11
	CmdRemoveDir    = 12
	CmdSetXattr     = 13
	CmdRemoveXattr  = 14
	CmdWrite        = 15
	CmdClone        = 16
	CmdTruncate     = 17
	CmdChmod        = 18
	CmdChown        = 19
	CmdTimes        = 20
	CmdEnd          = 21
	CmdUpdateExtent = 22
	CmdFallocate    = 23
)

// These are the kinds of attributes that Waypoint looks at.
const (
	AttrUUID          = 1
	AttrSize          = 4
	AttrMode          = 5
	AttrOwner         = 6
	AttrGroup         = 7
	AttrDevice        = 8
	AttrModifyTime    = 10
	AttrAccessTime    = 11
	AttrXattrName     = 13
	AttrXattrData     = 14
	AttrPath          = 15
	AttrPathTo        = 16
	AttrPathLink      = 17
	AttrOffset        = 18
	AttrData          = 19
	AttrCloneUUID     = 20
	AttrClonePath     = 22
	AttrCloneOffset   = 23
	AttrCloneSize     = 24
	AttrFallocateMode = 25
)

// punchHole is FALLOC_FL_KEEP_SIZE with FALLOC_FL_PUNCH_HOLE.
const punchHole = 3

// Attribute is an argument of a command.
type Attribute struct {
	Kind  uint16
	Value []byte
}

// Command is one step of a stream.
type Command struct {
	Kind       uint16
	Attributes []Attribute
}

// Get returns the value of an attribute, or nil.
func (c Command) Get(kind uint16) []byte {
	for _, a := range c.Attributes {
		if a.Kind == kind {
			return a.Value
		}
	}
	return nil
}

// Text returns an attribute that is a path or a name.
func (c Command) Text(kind uint16) string { return string(c.Get(kind)) }

// Number returns an attribute that is a number, or 0.
func (c Command) Number(kind uint16) uint64 {
	var value [8]byte
	copy(value[:], c.Get(kind))
	return binary.LittleEndian.Uint64(value[:])
}

// UUID returns an attribute that names a snapshot, or zeros.
func (c Command) UUID(kind uint16) (value [16]byte) {
	copy(value[:], c.Get(kind))
	return value
}

// With returns the command with another value of an attribute.
func (c Command) With(kind uint16, value []byte) Command {
	others := slices.DeleteFunc(slices.Clone(c.Attributes), func(a Attribute) bool { return a.Kind == kind })
	return Command{c.Kind, append(others, Attribute{kind, value})}
}

// Clone returns a command that shares no memory with c.
func (c Command) Clone() Command {
	c.Attributes = slices.Clone(c.Attributes)
	for i, a := range c.Attributes {
		c.Attributes[i].Value = slices.Clone(a.Value)
	}
	return c
}

// WriteCommand returns a command that writes at most MaxData bytes.
func WriteCommand(path string, offset uint64, data []byte) Command {
	return Command{CmdWrite, []Attribute{
		{AttrPath, []byte(path)},
		{AttrOffset, binary.LittleEndian.AppendUint64(nil, offset)},
		{AttrData, data},
	}}
}

// HoleCommand returns a command that makes a part of a file read as zeros, and leaves the file's size as it is.
func HoleCommand(path string, offset, size uint64) Command {
	return Command{CmdFallocate, []Attribute{
		{AttrPath, []byte(path)},
		{AttrFallocateMode, binary.LittleEndian.AppendUint32(nil, punchHole)},
		{AttrOffset, binary.LittleEndian.AppendUint64(nil, offset)},
		{AttrSize, binary.LittleEndian.AppendUint64(nil, size)},
	}}
}

// checksum is CRC-32C without its two inversions. The place of the checksum in the command must be zero.
func checksum(encoded []byte) uint32 {
	return ^crc32.Update(^uint32(0), crc32.MakeTable(crc32.Castagnoli), encoded)
}

func errDamaged(why string) error { return errs.New(errs.Invalid, "the stream is damaged: %s", why) }

// Read visits each command up to and including the last one. A command's memory is used again for the next. It fails
// with errs.Invalid if the stream is damaged, and with io.ErrUnexpectedEOF if it is cut off.
func Read(r io.Reader, visit func(Command) error) error {
	r = bufio.NewReader(r)
	buffer := make([]byte, firstBufferSize)
	if err := readFull(r, buffer[:len(streamHeader)]); err != nil {
		return err
	}
	if string(buffer[:len(streamHeader)]) != streamHeader {
		return errDamaged("it has an unknown format")
	}
	for {
		c, err := readCommand(r, &buffer)
		if err != nil {
			return err
		}
		if err := visit(c); err != nil || c.Kind == CmdEnd {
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

// readCommand reads a command into a buffer, which it enlarges if it must.
func readCommand(r io.Reader, buffer *[]byte) (Command, error) {
	header := (*buffer)[:commandHeaderSize]
	if err := readFull(r, header); err != nil {
		return Command{}, err
	}
	size := binary.LittleEndian.Uint32(header)
	if size > maxCommandSize-commandHeaderSize {
		return Command{}, errDamaged("a command is too long")
	}
	*buffer = slices.Grow(header, int(size))[:commandHeaderSize+size]
	header, rest := (*buffer)[:commandHeaderSize], (*buffer)[commandHeaderSize:]
	if err := readFull(r, rest); err != nil {
		return Command{}, err
	}
	sum := binary.LittleEndian.Uint32(header[6:])
	clear(header[6:])
	if sum != checksum(*buffer) {
		return Command{}, errDamaged("a checksum is wrong")
	}
	c := Command{Kind: binary.LittleEndian.Uint16(header[4:])}
	for len(rest) > 0 {
		if len(rest) < attributeHeaderSize {
			return Command{}, errDamaged("an attribute is cut off")
		}
		kind := binary.LittleEndian.Uint16(rest)
		end := attributeHeaderSize + int(binary.LittleEndian.Uint16(rest[2:]))
		if end > len(rest) || kind > AttrFallocateMode || c.Get(kind) != nil {
			return Command{}, errDamaged("an attribute is cut off, unknown or repeated")
		}
		c.Attributes = append(c.Attributes, Attribute{kind, rest[attributeHeaderSize:end]})
		rest = rest[end:]
	}
	return c, nil
}

// Writer writes a stream. It buffers until the last command.
type Writer struct {
	w       *bufio.Writer
	encoded []byte
}

// NewWriter begins a stream.
func NewWriter(w io.Writer) *Writer {
	buffered := bufio.NewWriterSize(w, firstBufferSize)
	_, _ = buffered.WriteString(streamHeader) // it fits into the buffer
	return &Writer{w: buffered}
}

// Write adds a command to the stream.
func (s *Writer) Write(c Command) error {
	s.encoded = appendCommand(s.encoded[:0], c)
	if _, err := s.w.Write(s.encoded); err != nil || c.Kind != CmdEnd {
		return err
	}
	return s.w.Flush()
}

// Encode returns the stream of some commands, of which the last must be CmdEnd.
func Encode(commands ...Command) []byte {
	stream := []byte(streamHeader)
	for _, c := range commands {
		stream = appendCommand(stream, c)
	}
	return stream
}

func appendCommand(stream []byte, c Command) []byte {
	start := len(stream)
	stream = append(stream, make([]byte, commandHeaderSize)...)
	for _, a := range c.Attributes {
		stream = binary.LittleEndian.AppendUint16(stream, a.Kind)
		stream = binary.LittleEndian.AppendUint16(stream, uint16(len(a.Value)))
		stream = append(stream, a.Value...)
	}
	encoded := stream[start:]
	binary.LittleEndian.PutUint32(encoded, uint32(len(encoded)-commandHeaderSize))
	binary.LittleEndian.PutUint16(encoded[4:], c.Kind)
	binary.LittleEndian.PutUint32(encoded[6:], checksum(encoded))
	return stream
}
