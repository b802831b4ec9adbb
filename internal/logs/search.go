package logs

import "bytes"

const (
	escape = 0x1b // begins a terminal's control sequence
	bell   = 0x07 // is one way to end an operating system command
)

// Search finds a text in lines. A line matches as it was written, or as a terminal shows it: without colors and
// other control sequences.
type Search struct {
	text       []byte
	ignoreCase bool
}

// NewSearch returns the search for a text. The empty text matches every line.
func NewSearch(text []byte, ignoreCase bool) Search {
	if ignoreCase {
		text = bytes.ToLower(text)
	}
	return Search{text: text, ignoreCase: ignoreCase}
}

// Matches reports whether a line has the text.
func (s Search) Matches(line []byte) bool {
	return s.contains(line) || hasEscape(line) && s.contains(withoutSequences(line))
}

// MayMatchAny takes the texts of many lines, with nothing between them, and returns false only if none of the lines
// matches. It cannot remove control sequences, because one that is cut off would take a part of the next line with it.
func (s Search) MayMatchAny(lines []byte) bool { return hasEscape(lines) || s.contains(lines) }

func (s Search) contains(data []byte) bool {
	if s.ignoreCase && len(s.text) > 0 {
		data = bytes.ToLower(data)
	}
	return bytes.Contains(data, s.text)
}

func hasEscape(data []byte) bool { return bytes.IndexByte(data, escape) >= 0 }

// withoutSequences returns a copy of a line without its control sequences.
func withoutSequences(line []byte) []byte {
	plain := make([]byte, 0, len(line))
	for {
		text, rest, found := bytes.Cut(line, []byte{escape})
		plain = append(plain, text...)
		if !found {
			return plain
		}
		line = rest[sequenceLength(rest):]
	}
}

// sequenceLength returns how many of the bytes after an escape character belong to its sequence, as ECMA-48 defines
// them. It returns 0 if the sequence is not complete.
func sequenceLength(rest []byte) int {
	if len(rest) == 0 {
		return 0
	}
	// Most sequences are intermediate bytes and a final byte, such as "(B".
	n, firstFinal := 0, byte('0')
	switch rest[0] {
	case '[': // A control sequence has parameters too, such as "[1;31m".
		n, firstFinal = 1, '@'
	case ']': // An operating system command, such as a link, ends with a bell or with the next sequence.
		end := bytes.IndexAny(rest, string([]byte{bell, escape}))
		if end >= 0 && rest[end] == bell {
			return end + 1
		}
		return max(end, 0)
	}
	for n < len(rest) && rest[n] >= ' ' && rest[n] < firstFinal {
		n++
	}
	if n < len(rest) && rest[n] >= firstFinal && rest[n] <= '~' {
		return n + 1
	}
	return 0
}
