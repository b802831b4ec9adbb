package output

import (
	"fmt"
	"io"
	"strings"
)

// TableOrHint returns a function that writes the table, or the hint if the table has no rows.
func TableOrHint(table *Table, hint string) func(io.Writer) error {
	return func(w io.Writer) error {
		if table.Len() == 0 {
			_, err := fmt.Fprintln(w, hint)
			return err
		}
		return table.Write(w)
	}
}

// Linef returns a function that writes one formatted line.
func Linef(format string, args ...any) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := fmt.Fprintf(w, format+"\n", args...)
		return err
	}
}

// Paragraph breaks a paragraph into indented lines of at most width characters, wherever its lines ended before. If
// the paragraph begins with a space, it only indents the lines.
func Paragraph(text, indent string, width int) string {
	if strings.HasPrefix(text, " ") {
		var b strings.Builder
		for _, line := range strings.Split(text, "\n") {
			b.WriteString(indent + line + "\n")
		}
		return b.String()
	}
	return Wrap(strings.Join(strings.Fields(text), " "), indent, width)
}
