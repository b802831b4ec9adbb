package output

import (
	"fmt"
	"io"
	"strings"
)

const (
	cursorHome = "\x1b[H"
	eraseLine  = "\x1b[K" // from the cursor on
	eraseBelow = "\x1b[J"
)

// Screen shows one text after another on the whole of a terminal. It changes no mode of the terminal, so nothing has
// to be restored, and the last text stays visible.
type Screen struct {
	w       io.Writer
	started bool
}

// NewScreen returns a screen that has drawn nothing yet.
func NewScreen(w io.Writer) *Screen { return &Screen{w: w} }

// Draw replaces what the terminal shows by a text. It escapes the text, and cuts it to the given rows and columns; 0
// means no limit.
func (s *Screen) Draw(text string, rows, columns int) error {
	var b strings.Builder
	if !s.started {
		s.started = true
		// Scroll the earlier content of the terminal away instead of erasing it.
		b.WriteString(strings.Repeat("\n", max(rows-1, 0)))
	}
	lines := strings.Split(strings.TrimSuffix(Escape(text), "\n"), "\n")
	room := rows - 1 // The cursor needs the last row.
	if room > 0 && len(lines) > room {
		lines = append(lines[:room-1], fmt.Sprintf("... and %d more lines", len(lines)-room+1))
	}
	b.WriteString(cursorHome)
	for _, line := range lines {
		if runes := []rune(line); columns > 0 && len(runes) > columns {
			line = string(runes[:columns])
		}
		b.WriteString(eraseLine + line + "\n")
	}
	_, err := io.WriteString(s.w, b.String()+eraseBelow)
	return err
}
