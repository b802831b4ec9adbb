package hclfile

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// Position is a place in a file. Line and Column begin at 1; a Line of 0 stands for the whole file.
type Position struct {
	File   string `json:"file"`
	Line   int    `json:"line,omitempty"`
	Column int    `json:"column,omitempty"`
}

// PositionOf returns the position at which a range begins. Its file is relative to dir, if that is possible.
func PositionOf(r hcl.Range, dir string) Position {
	name := r.Filename
	if rel, err := filepath.Rel(dir, name); err == nil {
		name = rel
	}
	return Position{File: name, Line: r.Start.Line, Column: r.Start.Column}
}

func (p Position) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d,%d", p.File, p.Line, p.Column)
}

// Mistake is an error in a file.
type Mistake struct {
	Position
	// Message says what is wrong and what to do.
	Message string `json:"message"`
}

// Mistakes are all errors in some files. Errors about invalid files wrap them, so that callers can list them.
type Mistakes []Mistake

// MistakesOf returns the errors among diags, ordered by line and column, with paths relative to dir.
// An error without a position is attributed to the file with the given name.
func MistakesOf(diags hcl.Diagnostics, name, dir string) Mistakes {
	var list Mistakes
	for _, diag := range diags {
		if diag.Severity != hcl.DiagError {
			continue
		}
		m := Mistake{Position: Position{File: name}, Message: diag.Summary + ": " + diag.Detail}
		if diag.Subject != nil {
			m.Position = PositionOf(*diag.Subject, dir)
		}
		list = append(list, m)
	}
	list.Sort()
	return list
}

// Error returns one line per mistake: file:line,column and the message.
func (m Mistakes) Error() string {
	lines := make([]string, 0, len(m))
	for _, mistake := range m {
		lines = append(lines, fmt.Sprintf("%s: %s", mistake.Position, mistake.Message))
	}
	return strings.Join(lines, "\n")
}

// Sort orders the mistakes by line and column.
func (m Mistakes) Sort() {
	slices.SortStableFunc(m, func(a, b Mistake) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}

// Invalid returns an error at a place in a file. The summary is a few words; the detail is whole sentences.
func Invalid(at hcl.Range, summary, detail string) *hcl.Diagnostic {
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: detail, Subject: &at}
}
