package imports

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A library is a module of others, and why it is used.
type library struct{ module, why string }

// A ban keeps packages from importing others directly; their tests may. Both sides are
// lists of folders, see matches.
type ban struct{ from, to, why string }

func TestImports(t *testing.T) {
	for _, complaint := range checkImports(bans(), libraries(), modulePackages(t)) {
		t.Error(complaint)
	}
}

// checkImports reports imports that are banned or belong to no known library.
func checkImports(table []ban, libs []library, packages []goPackage) []string {
	var complaints []string
	for _, p := range packages {
		for _, path := range p.Imports {
			complain := func(why string) {
				complaints = append(complaints, fmt.Sprintf("%s imports %s: %s", short(p.ImportPath), short(path), why))
			}
			host, _, _ := strings.Cut(path, "/")
			if strings.Contains(host, ".") && !slices.ContainsFunc(libs, func(l library) bool { return below(path, l.module) }) {
				complain("use a library of test/imports/table_test.go, or add this one with the reason")
			}
			for _, b := range table {
				if matches(p.ImportPath, b.from) && matches(path, b.to) {
					complain(b.why)
				}
			}
		}
	}
	return complaints
}

// matches tells whether a package is in one of the space-separated folders, which may be
// relative to the module. "*" is the whole module, and "-folder" takes a folder out again.
func matches(path, folders string) bool {
	found := false
	for folder := range strings.FieldsSeq(strings.ReplaceAll(folders, "*", module)) {
		if folder, except := strings.CutPrefix(folder, "-"); below(path, folder) || below(short(path), folder) {
			found = !except
		}
	}
	return found
}

// below tells whether path is folder or lies below it.
func below(path, folder string) bool {
	return path == folder || strings.HasPrefix(path, folder+"/")
}

func TestChecksReportViolations(t *testing.T) {
	got := checkImports([]ban{{"low -low/free", "* -base", "because"}}, []library{{"example.org/lib", ""}}, []goPackage{
		{ImportPath: module + "/low/sub", Imports: []string{"fmt", module + "/base", module + "/high"}},
		{ImportPath: module + "/low/free", Imports: []string{module + "/high"}},
		{ImportPath: module + "/lower", Imports: []string{module + "/high", "example.org/lib/sub", "example.org/library"}},
	})
	if len(got) != 2 || got[0] != "low/sub imports high: because" || !strings.HasPrefix(got[1], "lower imports example.org/library:") {
		t.Errorf("the complaints are %q", got)
	}
}
