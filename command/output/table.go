package output

import (
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxWidth is the width, in characters, that tables keep to.
const maxWidth = 100

const columnGap = 2

// Table is a list with aligned columns. If it is too wide, it leaves out columns
// without values and prints the last columns below their row.
type Table struct {
	rows     [][]string
	texts    map[int]string // printed below the row with this index
	pinsLast bool
}

// NewTable starts a table with its header.
func NewTable(header ...string) *Table {
	return &Table{rows: [][]string{header}, texts: map[int]string{}}
}

// Row adds a row. Tabs and newlines in a cell become spaces, an empty cell becomes
// a dash.
func (t *Table) Row(cells ...string) {
	clean := make([]string, len(cells))
	for i, cell := range cells {
		clean[i] = oneLine(cell)
	}
	t.rows = append(t.rows, clean)
}

// Below prints the lines of a text, indented, below the last row.
func (t *Table) Below(text string) { t.texts[len(t.rows)-1] = text }

// Optional leaves out the column with this header if no row has a value in it. Call it after the last row.
func (t *Table) Optional(header string) *Table {
	if column := slices.Index(t.rows[0], header); column >= 0 && t.empty(column) {
		for i, row := range t.rows {
			t.rows[i] = slices.Delete(row, column, column+1)
		}
	}
	return t
}

// PinLast keeps the last column in its row. If the table is too wide, the columns before it go below.
func (t *Table) PinLast() *Table {
	t.pinsLast = true
	return t
}

// Len returns the number of rows without the header.
func (t *Table) Len() int { return len(t.rows) - 1 }

// Write writes header and rows.
func (t *Table) Write(w io.Writer) error {
	widths := t.widths()
	columns, below := t.layout(widths)
	var b strings.Builder
	for n, row := range t.rows {
		line := ""
		for i, column := range columns {
			line += row[column]
			if i < len(columns)-1 {
				line += strings.Repeat(" ", widths[column]-utf8.RuneCountInString(row[column])+columnGap)
			}
		}
		b.WriteString(line + "\n")
		if n == 0 {
			continue
		}
		for _, column := range below {
			if row[column] != "-" {
				b.WriteString(Wrap(t.rows[0][column]+": "+row[column], "    ", maxWidth))
			}
		}
		for line := range strings.Lines(t.texts[n]) {
			b.WriteString("    " + Escape(strings.TrimSuffix(line, "\n")) + "\n")
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// widths returns the width of each column.
func (t *Table) widths() []int {
	widths := make([]int, len(t.rows[0]))
	for _, row := range t.rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	return widths
}

// layout returns the columns that fit side by side, and those to print below.
func (t *Table) layout(widths []int) (columns, below []int) {
	total := -columnGap
	for i, width := range widths {
		columns = append(columns, i)
		total += width + columnGap
	}
	for i := len(widths) - 1; i > 0 && total > maxWidth; i-- {
		if t.empty(i) {
			columns = append(columns[:i], columns[i+1:]...)
			total -= widths[i] + columnGap
		}
	}
	for len(columns) > 2 && total > maxWidth {
		at := len(columns) - 1
		if t.pinsLast {
			at--
		}
		last := columns[at]
		columns = slices.Delete(columns, at, at+1)
		below = slices.Insert(below, 0, last)
		total -= widths[last] + columnGap
	}
	return columns, below
}

func (t *Table) empty(column int) bool {
	for _, row := range t.rows[1:] {
		if row[column] != "-" {
			return false
		}
	}
	return true
}

// Wrap breaks a text at spaces into indented lines of at most width characters. A
// word that is longer makes its line longer.
func Wrap(text, indent string, width int) string {
	var b strings.Builder
	column := 0
	for _, word := range strings.Split(text, " ") {
		length := utf8.RuneCountInString(word)
		switch {
		case column == 0:
			b.WriteString(indent)
			column = len(indent)
		case column+1+length > width && len(indent)+length <= width:
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += length
	}
	b.WriteByte('\n')
	return b.String()
}
