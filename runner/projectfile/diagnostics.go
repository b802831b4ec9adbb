package projectfile

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"waypoint/errs"
)

// Position is a place in a file. Line and Column begin at 1; 0 means the whole file.
type Position struct {
	File   string `json:"file"`
	Line   int    `json:"line,omitempty"`
	Column int    `json:"column,omitempty"`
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
	Message string `json:"message"` // what is wrong and what to do
}

// Mistakes are all errors in some files. The errors of this package about invalid files
// wrap them.
type Mistakes []Mistake

// Error returns one line per mistake: file:line,column and the message.
func (m Mistakes) Error() string {
	lines := make([]string, 0, len(m))
	for _, mistake := range m {
		lines = append(lines, fmt.Sprintf("%s: %s", mistake.Position, mistake.Message))
	}
	return strings.Join(lines, "\n")
}

// diagnosticsError returns the errors of a file. Paths are relative to dir.
func diagnosticsError(diags hcl.Diagnostics, dir string) error {
	return errs.New(errs.Invalid, "%w", mistakes(diags, FileName, dir))
}

// mistakes returns the errors of a file in its order. Those without a position are in
// the file with this name.
func mistakes(diags hcl.Diagnostics, name, dir string) Mistakes {
	var list Mistakes
	for _, diag := range diags {
		if diag.Severity != hcl.DiagError {
			continue
		}
		m := Mistake{Position: Position{File: name}, Message: diag.Summary + ": " + diag.Detail}
		if diag.Subject != nil {
			m.Position = position(*diag.Subject, dir)
		}
		list = append(list, m)
	}
	list.sort()
	return list
}

func (m Mistakes) sort() {
	slices.SortStableFunc(m, func(a, b Mistake) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}

func position(r hcl.Range, dir string) Position {
	name := r.Filename
	if rel, err := filepath.Rel(dir, name); err == nil {
		name = rel
	}
	return Position{File: name, Line: r.Start.Line, Column: r.Start.Column}
}

func invalid(at hcl.Range, summary, detail string) *hcl.Diagnostic {
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: detail, Subject: &at}
}

func quote(s string) string { return strconv.Quote(s) }
