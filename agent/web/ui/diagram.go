package ui

import (
	"cmp"
	"fmt"
	"slices"
)

// The heights in a diagram, in pixels. project.css has the same ones.
const (
	boxHeight     = 128 // with its margins
	passageHeight = 24
)

// box is a part of a project in a diagram. A box without a kind is a passage, which keeps room for lines that cross
// its column.
type box struct {
	Kind               string // "visitors", "app", "database" or "volume"
	Name, Path         string
	Badge, Detail, URL string
	State              state
	Uses               []*box
	Implied            bool // the lines to this box are only likely
	Used               bool // a line ends here

	column, y int
	from      []*box // the boxes in the column before whose lines lead here
}

// diagram has boxes in columns, so that lines lead from left to right.
type diagram struct {
	Columns       [][]*box
	Lines         []diagramLine
	Width, Height int // A column has a width of 100.
}

// diagramLine joins two boxes of neighboring columns.
type diagramLine struct {
	Path    string // for SVG
	Implied bool
}

// newDiagram arranges boxes. One use in each cycle gets no line.
func newDiagram(boxes []*box) *diagram {
	d := &diagram{Columns: columnsOf(boxes)}
	d.connect(boxes)
	d.Width = 100 * len(d.Columns)
	for _, column := range d.Columns {
		d.Height = max(d.Height, columnHeight(column))
	}
	for _, column := range d.Columns {
		d.place(column)
	}
	return d
}

// columnsOf puts each box to the right of those that use it.
func columnsOf(boxes []*box) [][]*box {
	var usedFirst []*box
	visited := map[*box]bool{}
	var visit func(*box)
	visit = func(b *box) {
		if visited[b] {
			return
		}
		visited[b] = true
		for _, used := range b.Uses {
			visit(used)
		}
		usedFirst = append(usedFirst, b)
	}
	for _, b := range boxes {
		visit(b)
	}
	placed := map[*box]bool{}
	for _, b := range slices.Backward(usedFirst) {
		placed[b] = true
		if b.Kind != "visitors" && boxes[0].Kind == "visitors" {
			b.column = max(b.column, 1) // The visitors have a column of their own.
		}
		for _, used := range b.Uses {
			if !placed[used] {
				used.column = max(used.column, b.column+1)
			}
		}
	}
	var columns [][]*box
	for _, b := range boxes {
		for len(columns) <= b.column {
			columns = append(columns, nil)
		}
		columns[b.column] = append(columns[b.column], b)
	}
	return columns
}

// connect notes where lines come from. Lines to the same box share a passage in each column that they cross.
func (d *diagram) connect(boxes []*box) {
	passageTo := map[*box]*box{}
	for _, b := range boxes {
		for _, next := range b.Uses {
			if next.column <= b.column {
				continue
			}
			next.Used = true
			for next.column > b.column+1 {
				if passageTo[next] == nil {
					passage := &box{column: next.column - 1, Implied: next.Implied}
					d.Columns[passage.column] = append(d.Columns[passage.column], passage)
					next.from = append(next.from, passage)
					passageTo[next] = passage
				}
				next = passageTo[next]
			}
			next.from = append(next.from, b)
		}
	}
}

// place orders a column so that few lines cross, and draws the lines to it. The column before must have been placed.
func (d *diagram) place(column []*box) {
	wantedY := func(b *box) int {
		if len(b.from) == 0 {
			return d.Height
		}
		sum := 0
		for _, from := range b.from {
			sum += from.y
		}
		return sum / len(b.from)
	}
	slices.SortStableFunc(column, func(a, b *box) int { return cmp.Compare(wantedY(a), wantedY(b)) })
	top := (d.Height - columnHeight(column)) / 2
	for _, b := range column {
		b.y = top + b.height()/2
		top += b.height()
		for _, from := range b.from {
			// A line runs from center to center, below the boxes, and bends in the gap between the columns.
			dy := b.y - from.y
			path := fmt.Sprintf("M%d %dh39c12 0 6 %d 18 %dh43", 100*from.column+50, from.y, dy, dy)
			d.Lines = append(d.Lines, diagramLine{Path: path, Implied: b.Implied})
		}
	}
}

func (b *box) height() int {
	if b.Kind == "" {
		return passageHeight
	}
	return boxHeight
}

func columnHeight(column []*box) int {
	sum := 0
	for _, b := range column {
		sum += b.height()
	}
	return sum
}
