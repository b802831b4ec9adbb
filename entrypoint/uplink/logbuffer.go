package uplink

import (
	"bytes"
	"sync"

	"waypoint/api/logspb"
	"waypoint/internal/clock"
	"waypoint/internal/logs"
	"waypoint/internal/window"
)

// maxLine is the length in bytes above which a line is split. A line fits into one
// message of window.MaxBlock bytes.
const maxLine = window.MaxBlock - 1<<10

// LogBuffer numbers the log lines of all sources and keeps them until they are
// sent. It drops the oldest lines when there are too many.
type LogBuffer struct {
	ring *logs.Ring

	mu  sync.Mutex
	seq uint64
}

// NewLogBuffer returns a buffer for up to maxBytes of lines.
func NewLogBuffer(maxBytes int) *LogBuffer { return &LogBuffer{ring: logs.NewRing(maxBytes)} }

// Add adds a message of the entrypoint itself.
func (b *LogBuffer) Add(message string) {
	b.add(logspb.Source_SOURCE_ENTRYPOINT, []byte(message), false)
}

// add adds a copy of data as a line. If partial is true, data is only a part of a line whose end is still to come.
func (b *LogBuffer) add(source logspb.Source, data []byte, partial bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seq++
	b.ring.Append(&logspb.Line{
		Seq:     b.seq,
		Time:    clock.Now().UnixNano(),
		Source:  source,
		Partial: partial,
		Data:    bytes.Clone(data),
	})
}

// lineSplitter splits the output of one source into lines.
type lineSplitter struct {
	log    *LogBuffer
	source logspb.Source
	rest   []byte // the beginning of a line whose end has not come yet
}

func (s *lineSplitter) write(data []byte) {
	for len(data) > 0 {
		line, after, ended := bytes.Cut(data, []byte{'\n'})
		for len(s.rest)+len(line) > maxLine {
			n := maxLine - len(s.rest)
			s.add(line[:n], true)
			line = line[n:]
		}
		if ended {
			s.add(line, false)
		} else {
			s.rest = append(s.rest, line...)
		}
		data = after
	}
}

// flush adds what has come of an unfinished line.
func (s *lineSplitter) flush() {
	if s.pending() {
		s.add(nil, true)
	}
}

func (s *lineSplitter) pending() bool { return len(s.rest) > 0 }

func (s *lineSplitter) add(line []byte, partial bool) {
	if s.pending() {
		line = append(s.rest, line...)
		s.rest = s.rest[:0]
		defer s.shrink()
	}
	s.log.add(s.source, line, partial)
}

// shrink frees the memory of a long line.
func (s *lineSplitter) shrink() {
	if cap(s.rest) > 8<<10 {
		s.rest = nil
	}
}
