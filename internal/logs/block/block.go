// Package block packs consecutive log lines into blocks, puts blocks into files that may be torn, and queues them.
// It must not know where the files are or what blocks are kept for.
package block

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
	"waypoint/internal/logs"
)

// Sizes of blocks before compression, in bytes.
const (
	fullSize  = 128 << 10 // a block of this size gets no more lines
	largeSize = 32 << 10  // a block of this size gains little from being joined with others
	maxSize   = 1 << 20
)

// ErrDamaged says that stored bytes are not those that were written.
var ErrDamaged = errors.New("the stored lines are damaged")

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// Codec compresses and decompresses blocks. It is safe for concurrent use.
type Codec struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

// NewCodec returns a codec.
func NewCodec() *Codec {
	// The constructors fail only for invalid options.
	encoder, _ := zstd.NewWriter(nil,
		zstd.WithEncoderConcurrency(1),
		zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithWindowSize(2*fullSize),
		zstd.WithEncoderCRC(false))
	decoder, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(2), zstd.WithDecoderMaxMemory(maxSize))
	return &Codec{encoder, decoder}
}

// Entry is a line as a block has it.
type Entry struct {
	Seq     uint64
	Time    int64 // Unix nanoseconds
	Source  logspb.Source
	Partial bool
	Text    []byte // for a request, the text that logs.AppendRequest writes
	request []byte // encoded
}

// Line returns the line, which shares no memory with the block.
func (e *Entry) Line() *logspb.Line {
	line := &logspb.Line{Seq: e.Seq, Time: e.Time, Source: e.Source, Partial: e.Partial}
	if request := (&logspb.Request{}); len(e.request) > 0 && proto.Unmarshal(e.request, request) == nil {
		line.Request = request
	} else {
		line.Data = slices.Clone(e.Text)
	}
	return line
}

// Packer packs lines into blocks, one sequence after another. A sequence is the lines of one instance, or the
// requests that one node has passed to one deployment.
//
// The data of a block is the length of a table, the table, and the texts of all lines. The texts are together so
// that one search can rule out the whole block. For each line, the table has the time since the previous line, the
// source and whether the line is partial, the length of the text, and the request.
type Packer struct {
	Codec *Codec
	// Final makes the packer compress all blocks. Otherwise it compresses only large blocks, since small ones will
	// be joined later.
	Final bool
	// Sequence is the sequence that the lines belong to. Change it only after Take.
	Sequence *loghistorypb.Sequence

	done        []*loghistorypb.Block
	header      *loghistorypb.Header // nil if no block is begun
	time        int64
	table, text []byte
	scratch     Entry
}

// AddLine adds a line.
func (p *Packer) AddLine(l *logspb.Line) {
	e := Entry{Seq: l.GetSeq(), Time: l.GetTime(), Source: l.GetSource(), Partial: l.GetPartial(), Text: l.GetData()}
	if r := l.GetRequest(); r != nil {
		p.scratch.Text = logs.AppendRequest(p.scratch.Text[:0], r)
		// If the request cannot be encoded, the line still has its text.
		p.scratch.request, _ = proto.MarshalOptions{}.MarshalAppend(p.scratch.request[:0], r)
		e.Text, e.request = p.scratch.Text, p.scratch.request
	}
	p.Add(&e)
}

// Add adds a line of another block.
func (p *Packer) Add(e *Entry) {
	if p.header != nil && (e.Seq != p.header.GetLast()+1 || len(p.table)+len(p.text) >= fullSize) {
		p.finish()
	}
	if p.header == nil {
		p.header = &loghistorypb.Header{Sequence: p.Sequence, First: e.Seq, MinTime: e.Time, MaxTime: e.Time}
		p.time = 0
	}
	h := p.header
	h.Last = e.Seq
	h.MinTime = min(h.GetMinTime(), e.Time)
	h.MaxTime = max(h.GetMaxTime(), e.Time)
	kind := uint64(uint32(e.Source)) << 1
	if e.Partial {
		kind |= 1
		h.Partial = true
	}
	p.table = binary.AppendVarint(p.table, e.Time-p.time)
	p.table = binary.AppendUvarint(p.table, kind)
	p.table = binary.AppendUvarint(p.table, uint64(len(e.Text)))
	p.table = append(binary.AppendUvarint(p.table, uint64(len(e.request))), e.request...)
	p.text = append(p.text, e.Text...)
	p.time = e.Time
}

// Take returns the blocks of all lines that were added since the last call.
func (p *Packer) Take() []*loghistorypb.Block {
	p.finish()
	done := p.done
	p.done = nil
	return done
}

func (p *Packer) finish() {
	h := p.header
	if h == nil {
		return
	}
	data := slices.Concat(binary.AppendUvarint(nil, uint64(len(p.table))), p.table, p.text)
	h.Compressed = p.Final || len(data) >= largeSize
	if h.GetCompressed() {
		data = p.Codec.encoder.EncodeAll(data, make([]byte, 0, len(data)/4))
	}
	h.Size = uint32(len(data))
	h.Crc = checksum(data)
	p.done = append(p.done, &loghistorypb.Block{Header: h, Data: data})
	p.header = nil
	p.table = p.table[:0]
	p.text = p.text[:0]
}

// Lines returns the number of lines in a block, without those to skip.
func Lines(h *loghistorypb.Header) uint64 { return h.GetLast() - h.GetFirst() + 1 - h.GetSkip() }

// Count returns the number of lines in blocks.
func Count(blocks []*loghistorypb.Block) (lines uint64) {
	for _, b := range blocks {
		lines += Lines(b.GetHeader())
	}
	return lines
}

// Intact reports whether a block has the data that its header describes.
func Intact(b *loghistorypb.Block) bool { return checksum(b.GetData()) == b.GetHeader().GetCrc() }

// Scanner reads the lines of one block after another. The zero value needs only a Codec.
type Scanner struct {
	Codec *Codec
	// Entry is the current line. It is valid until the next call.
	Entry

	table, text, buffer []byte
}

// Open begins a block, or fails with ErrDamaged.
func (s *Scanner) Open(b *loghistorypb.Block) (err error) {
	s.table, s.text = nil, nil
	if !Intact(b) {
		return ErrDamaged
	}
	data := b.GetData()
	if b.GetHeader().GetCompressed() {
		if s.buffer, err = s.Codec.decoder.DecodeAll(data, s.buffer[:0]); err != nil {
			return ErrDamaged
		}
		data = s.buffer
	}
	size, n := binary.Uvarint(data)
	if n <= 0 || size > uint64(len(data)-n) {
		return ErrDamaged
	}
	s.table = data[n : n+int(size)]
	s.text = data[n+int(size):]
	s.Entry = Entry{Seq: b.GetHeader().GetFirst() - 1}
	return nil
}

// Texts returns the texts of the remaining lines, with nothing between them.
func (s *Scanner) Texts() []byte { return s.text }

// Next moves to the next line, and returns false if there is none.
func (s *Scanner) Next() bool {
	timeDelta, n := binary.Varint(s.table)
	var numbers [3]uint64
	for i := 0; i < len(numbers) && n > 0; i++ {
		s.table = s.table[n:]
		numbers[i], n = binary.Uvarint(s.table)
	}
	kind, textSize, requestSize := numbers[0], numbers[1], numbers[2]
	if n <= 0 || textSize > uint64(len(s.text)) || requestSize > uint64(len(s.table)-n) {
		s.table = nil
		return false
	}
	s.table = s.table[n:]
	s.Entry = Entry{
		Seq:     s.Seq + 1,
		Time:    s.Time + timeDelta,
		Source:  logspb.Source(kind >> 1),
		Partial: kind&1 != 0,
		Text:    s.text[:textSize],
		request: s.table[:requestSize],
	}
	s.table = s.table[requestSize:]
	s.text = s.text[textSize:]
	return true
}
