package shorten

import (
	"fmt"
	"strings"
)

const tailBytes, tailLines = 600, 3

// Tail is a writer that keeps the end of what a program has printed. It is not safe for concurrent use.
type Tail struct {
	end   []byte
	isCut bool
}

// Write implements io.Writer.
func (t *Tail) Write(p []byte) (int, error) {
	t.end = append(t.end, p...)
	if surplus := len(t.end) - tailBytes; surplus > 0 {
		t.end = t.end[:copy(t.end, t.end[surplus:])]
		t.isCut = true
	}
	return len(p), nil
}

// Explain adds the last lines to the program's error. They are whole, so that a secret in them can still be hidden.
func (t *Tail) Explain(err error) error {
	text := strings.ToValidUTF8(string(t.end), "?")
	if t.isCut {
		_, text, _ = strings.Cut(text, "\n")
	}
	lines := strings.FieldsFunc(strings.TrimSpace(text), func(r rune) bool { return r == '\n' || r == '\r' })
	if len(lines) == 0 {
		return err
	}
	return fmt.Errorf("%w; its last lines: %s", err, strings.Join(lines[max(0, len(lines)-tailLines):], " | "))
}
