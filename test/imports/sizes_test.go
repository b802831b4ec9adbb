package imports

import (
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"slices"
	"strings"
	"testing"
)

// The limits for files and functions, in lines, and for types, in fields and methods.
const (
	maxFile     = 500
	maxFunction = 80
	maxFields   = 20
	maxMethods  = 15 // exported
	maxAll      = 40 // methods, exported or not
)

// sizeLimit is one of the limits, with its exceptions.
type sizeLimit struct {
	table      string            // the function in table_test.go that lists the exceptions
	exceptions map[string]string // the reason for each name that may exceed the limit
	excess     map[string]string // the size of each name that exceeds the limit, as words for a message
}

func sizeLimits(t *testing.T, all []source) {
	t.Helper()
	limits := []sizeLimit{
		{"longFiles", longFiles(), filesOverLimit(all)},
		{"longFunctions", longFunctions(), functionsOverLimit(all)},
		{"manyFields", manyFields(), fieldsOverLimit(all)},
		{"manyMethods", manyMethods(), methodsOverLimit(all)},
	}
	for _, limit := range limits {
		for _, problem := range limit.problems() {
			t.Error(problem)
		}
	}
}

// problems lists what exceeds the limit without an exception, and the
// exceptions that are no longer needed or give no reason.
func (l sizeLimit) problems() []string {
	table := l.table + " in test/imports/table_test.go"
	var problems []string
	for _, name := range slices.Sorted(maps.Keys(l.excess)) {
		if _, excepted := l.exceptions[name]; !excepted {
			problems = append(problems, fmt.Sprintf(
				"%s has %s: split it if it has two jobs, or else add it with a reason to %s", name, l.excess[name], table))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.exceptions)) {
		switch {
		case l.excess[name] == "":
			problems = append(problems, fmt.Sprintf("%s is within the limit or does not exist: remove it from %s", name, table))
		case strings.TrimSpace(l.exceptions[name]) == "":
			problems = append(problems, fmt.Sprintf("%s has no reason in %s", name, table))
		}
	}
	return problems
}

func filesOverLimit(all []source) map[string]string {
	excess := map[string]string{}
	for _, s := range all {
		lines := s.files.File(s.tree.Pos()).LineCount()
		if lines > maxFile && !s.generated {
			excess[s.name] = fmt.Sprintf("%d lines, at most %d", lines, maxFile)
		}
	}
	return excess
}

func functionsOverLimit(all []source) map[string]string {
	excess := map[string]string{}
	for _, s := range all {
		if s.test {
			continue
		}
		for _, declaration := range s.tree.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if ok && s.lines(function) > maxFunction {
				excess[s.function(function)] = fmt.Sprintf("%d lines, at most %d", s.lines(function), maxFunction)
			}
		}
	}
	return excess
}

func fieldsOverLimit(all []source) map[string]string {
	excess := map[string]string{}
	for _, s := range all {
		if s.test {
			continue
		}
		for node := range ast.Preorder(s.tree) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok {
				continue
			}
			structure, ok := spec.Type.(*ast.StructType)
			if ok && structure.Fields.NumFields() > maxFields {
				name := short(s.pkg.ImportPath) + "." + spec.Name.Name
				excess[name] = fmt.Sprintf("%d fields, at most %d", structure.Fields.NumFields(), maxFields)
			}
		}
	}
	return excess
}

func methodsOverLimit(all []source) map[string]string {
	excess := map[string]string{}
	for name, n := range countMethods(all) {
		if n.exported > maxMethods || n.all > maxAll {
			excess[name] = fmt.Sprintf("%d methods, %d of them exported, at most %d and %d (promoted ones count)",
				n.all, n.exported, maxAll, maxMethods)
		}
	}
	return excess
}

func TestEveryLimitTakesExceptions(t *testing.T) {
	code := "package p\n" +
		"type wide struct {\n" + strings.Repeat("_ int\n", maxFields+1) + "}\n" +
		"func (wide) long() {\n" + strings.Repeat("\n", maxFile) + "}\n"
	for i := range maxMethods + 1 {
		code += fmt.Sprintf("func (wide) Method%d() {}\n", i)
	}
	all := []source{parse(t, token.NewFileSet(), code)}

	limits := []struct {
		table  string
		name   string
		excess map[string]string
	}{
		{"longFiles", "p/p.go", filesOverLimit(all)},
		{"longFunctions", "p.wide.long", functionsOverLimit(all)},
		{"manyFields", "p.wide", fieldsOverLimit(all)},
		{"manyMethods", "p.wide", methodsOverLimit(all)},
	}
	for _, limit := range limits {
		cases := []struct {
			exceptions map[string]string
			want       string // a part of the only problem, or empty for no problem
		}{
			{nil, "add it with a reason to " + limit.table},
			{map[string]string{limit.name: "a reason"}, ""},
			{map[string]string{limit.name: ""}, "has no reason"},
			{map[string]string{limit.name: "a reason", "p.gone": "a reason"}, "p.gone is within the limit"},
		}
		for _, c := range cases {
			got := sizeLimit{limit.table, c.exceptions, limit.excess}.problems()
			asWanted := len(got) == 1 && strings.Contains(got[0], c.want)
			if c.want == "" {
				asWanted = len(got) == 0
			}
			if !asWanted {
				t.Errorf("%s with the exceptions %q reports %q, want %q", limit.table, c.exceptions, got, c.want)
			}
		}
	}
}
