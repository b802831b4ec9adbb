package imports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"waypoint/test/must"
)

// methodCount is how many methods a type has.
type methodCount struct{ exported, all int }

// countMethods returns the number of methods of each type that this module
// declares outside of tests. Methods promoted from embedded types of this module
// count: a reader has to know them too. Those of libraries do not, so that a
// type can embed an interface of theirs and replace some of its methods.
func countMethods(all []source) map[string]methodCount {
	imports := sourceImporter{files: all[0].files, trees: map[string][]*ast.File{}, checked: map[string]*types.Package{}}
	for _, s := range all {
		if !s.test && !below(short(s.pkg.ImportPath), "api") { // generated
			imports.trees[s.pkg.ImportPath] = append(imports.trees[s.pkg.ImportPath], s.tree)
		}
	}
	counts := map[string]methodCount{}
	for path := range imports.trees {
		pkg, _ := imports.Import(path) // it never fails
		for _, name := range pkg.Scope().Names() {
			if of, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && !types.IsInterface(of.Type()) {
				counts[short(path)+"."+name] = methodsOf(of.Type(), pkg)
			}
		}
	}
	return counts
}

// sourceImporter reads the declarations of packages from their source, so nothing has to be
// compiled. Other packages are empty, and the errors that follow from that are ignored.
type sourceImporter struct {
	files   *token.FileSet
	trees   map[string][]*ast.File
	checked map[string]*types.Package
}

func (s sourceImporter) Import(path string) (*types.Package, error) {
	if s.checked[path] == nil {
		config := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
		s.checked[path], _ = config.Check(path, s.files, s.trees[path], nil)
	}
	return s.checked[path], nil
}

// methodsOf counts the methods of a type that its package can call.
func methodsOf(of types.Type, pkg *types.Package) methodCount {
	var n methodCount
	set := types.NewMethodSet(types.NewPointer(of))
	for i := range set.Len() {
		method := set.At(i).Obj()
		switch {
		case method.Pkg() == nil || !strings.HasPrefix(method.Pkg().Path(), module+"/"):
		case method.Exported():
			n.exported++
			n.all++
		case method.Pkg() == pkg:
			n.all++
		}
	}
	return n
}

func TestPromotedMethodsCount(t *testing.T) {
	files := token.NewFileSet()
	s := parse(t, files, `package p
		import "sync"
		type outer struct { inner; sync.Mutex }
		type inner struct{}
		func (inner) One() {}
		func (*inner) Two() {}
		func (outer) three() {}`)
	if n := countMethods([]source{s})["p.outer"]; n != (methodCount{exported: 2, all: 3}) {
		t.Errorf("counted %+v, want 2 exported of 3", n)
	}
}

// parse makes a source of Go code.
func parse(t *testing.T, files *token.FileSet, code string) source {
	t.Helper()
	tree, err := parser.ParseFile(files, "p.go", code, parser.SkipObjectResolution)
	must.NoError(t, err)
	return source{pkg: goPackage{ImportPath: module + "/p", Name: "p"}, name: "p/p.go", files: files, tree: tree}
}
