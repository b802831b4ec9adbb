package imports

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"waypoint/test/must"
)

// mapOrder bans walks over maps in the state machine, and in all packages of this module that it imports,
// except for those of api. Each walk has another order, so nodes would differ.
func mapOrder(t *testing.T, all []source) {
	t.Helper()
	var checked, others []string
	for _, p := range goList(t, "-deps", root+"/fsm") { // Each package follows those that it imports.
		if matches(p.ImportPath, "* -api") {
			checked = append(checked, p.ImportPath)
		} else {
			others = append(others, p.ImportPath)
		}
	}
	imports := newTypeImporter(t, all[0].files, others...)
	var walks []mapWalk
	for _, path := range checked {
		files := slices.DeleteFunc(slices.Clone(all), func(s source) bool { return s.test || s.pkg.ImportPath != path })
		info, err := imports.check(files)
		must.NoError(t, err)
		walks = append(walks, mapWalks(files, info)...)
	}
	for _, complaint := range checkMapWalks(walks, unorderedWalks()) {
		t.Error(complaint)
	}
}

// typeImporter knows the types of the packages that it has checked, and of some libraries. It takes those
// of the libraries from the build cache, which is much faster than reading their source.
type typeImporter struct {
	checked  map[string]*types.Package
	compiled types.Importer
}

func newTypeImporter(t *testing.T, files *token.FileSet, libraries ...string) typeImporter {
	t.Helper()
	exports := map[string]string{}
	for _, p := range goList(t, append([]string{"-export"}, libraries...)...) {
		exports[p.ImportPath] = p.Export
	}
	open := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	return typeImporter{checked: map[string]*types.Package{}, compiled: importer.ForCompiler(files, "gc", open)}
}

func (i typeImporter) Import(path string) (*types.Package, error) {
	if pkg := i.checked[path]; pkg != nil {
		return pkg, nil
	}
	return i.compiled.Import(path)
}

// check returns the types in the files of one package.
func (i typeImporter) check(files []source) (*types.Info, error) {
	var trees []*ast.File
	for _, s := range files {
		trees = append(trees, s.tree)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: i}
	path := files[0].pkg.ImportPath
	pkg, err := config.Check(path, files[0].files, trees, info)
	i.checked[path] = pkg
	return info, err
}

// A mapWalk is code that sees the elements of a map in their random order.
type mapWalk struct {
	at   string // file and line
	name string // the function and the code, as unorderedWalks names them
}

// mapWalks returns the walks in the files of one package.
func mapWalks(files []source, info *types.Info) []mapWalk {
	var walks []mapWalk
	for _, s := range files {
		sorted := map[ast.Expr]bool{}
		found := func(n ast.Node, code string) {
			walks = append(walks, mapWalk{at: s.at(n), name: s.function(n) + ": " + code})
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.RangeStmt:
				if isMap(info.TypeOf(n.X)) {
					found(n, "range "+types.ExprString(n.X))
				}
			case *ast.CallExpr:
				// slices.SortedFunc is not enough: it leaves the elements that compare as equal in any order.
				if inner, isCall := firstArgument(n).(*ast.CallExpr); isCall && functionName(info, n.Fun) == "slices.Sorted" {
					sorted[inner.Fun] = true
				}
			case *ast.SelectorExpr:
				if slices.Contains(unorderedFunctions(), functionName(info, n)) && !sorted[n] {
					found(n, types.ExprString(n))
				}
			}
			return true
		})
	}
	return walks
}

// unorderedFunctions are the functions of libraries that reveal the order of a map.
func unorderedFunctions() []string {
	const protobuf = "google.golang.org/protobuf/"
	return []string{
		"maps.All", "maps.Keys", "maps.Values",
		"(*sync.Map).Range", "(reflect.Value).MapKeys", "(reflect.Value).MapRange",
		"(" + protobuf + "reflect/protoreflect.Map).Range", "(" + protobuf + "reflect/protoreflect.Message).Range",
		protobuf + "proto.Marshal",
	}
}

func firstArgument(call *ast.CallExpr) ast.Expr {
	if len(call.Args) == 0 {
		return nil
	}
	return call.Args[0]
}

// functionName returns the full name of the imported function or the method that the expression names, or nothing.
func functionName(info *types.Info, expr ast.Expr) string {
	selector, ok := expr.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	function, ok := info.Uses[selector.Sel].(*types.Func)
	if !ok {
		return ""
	}
	return function.FullName()
}

// isMap reports whether the type is a map, or a type parameter that stands for maps.
func isMap(of types.Type) bool {
	return strings.HasPrefix(strings.TrimPrefix(of.Underlying().String(), "~"), "map[")
}

// checkMapWalks reports the walks that have no exception, and the exceptions that have no walk.
func checkMapWalks(walks []mapWalk, exceptions map[string]string) []string {
	var complaints []string
	unused := maps.Clone(exceptions)
	for _, walk := range walks {
		delete(unused, walk.name)
		if exceptions[walk.name] == "" {
			complaints = append(complaints, fmt.Sprintf("%s: the order of a map differs between nodes: use slices.Sorted(maps.Keys(m)), "+
				"or add %q to unorderedWalks in test/imports/table_test.go, with the reason why the order has no effect", walk.at, walk.name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unused)) {
		complaints = append(complaints, fmt.Sprintf("nothing needs the exception %q: remove it from unorderedWalks in test/imports/table_test.go", name))
	}
	return complaints
}

func TestWalksOverMapsAreFound(t *testing.T) {
	files := token.NewFileSet()
	s := parse(t, files, `package p
		import ("maps"; "slices"; "strings"; "sync")
		type labels map[string]string
		func get() labels { return nil }
		func ordered(list []string) {
			for range list {}
			for range slices.Sorted(maps.Keys(get())) {}
		}
		func unordered(shared *sync.Map) {
			for range get() {}
			_ = slices.Collect(maps.Values(get()))
			_ = slices.SortedFunc(maps.Keys(get()), strings.Compare)
			for range shared.Range {}
		}
		func generic[M ~map[int]int](m M) { for range m {} }`)
	info, err := newTypeImporter(t, files, "maps", "slices", "strings", "sync").check([]source{s})
	must.NoError(t, err)
	exceptions := map[string]string{
		"p.unordered: maps.Values": "because", "p.unordered: maps.Keys": "because", "p.unordered: shared.Range": "because",
		"p.generic: range m": "because", "p.ordered: range list": "because",
	}
	got := checkMapWalks(mapWalks([]source{s}, info), exceptions)
	if len(got) != 2 || !strings.HasPrefix(got[0], "p/p.go:10:") || !strings.Contains(got[1], "p.ordered: range list") {
		t.Errorf("the complaints are %q", got)
	}
}
