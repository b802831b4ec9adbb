package imports

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"waypoint/test/must"
)

// source is one parsed Go file of this module.
type source struct {
	pkg       goPackage
	name      string // below the module's root
	files     *token.FileSet
	tree      *ast.File
	test      bool
	generated bool
}

func TestSource(t *testing.T) {
	all := sources(t)
	t.Run("packages have comments", func(t *testing.T) { packageComments(t, all) })
	t.Run("exported names have comments", func(t *testing.T) { nameComments(t, all) })
	t.Run("banned calls", func(t *testing.T) { bannedCalls(t, all) })
	t.Run("no map order in the state machine", func(t *testing.T) { mapOrder(t, all) })
	t.Run("size limits", func(t *testing.T) { sizeLimits(t, all) })
	t.Run("documents name what exists", func(t *testing.T) { architectureNames(t, all) })
	t.Run("commands call backups backups", func(t *testing.T) { wordsOfCommands(t, all) })
}

// sources parses every file that belongs to a package of this module; of
// generated ones only what stands before the declarations.
func sources(t *testing.T) []source {
	t.Helper()
	var all []source
	files := token.NewFileSet()
	for _, p := range modulePackages(t) {
		code := len(p.GoFiles)
		for i, name := range append(append(p.GoFiles, p.TestGoFiles...), p.XTestGoFiles...) {
			mode := parser.ParseComments | parser.SkipObjectResolution
			generated := strings.HasSuffix(name, ".pb.go")
			if generated {
				mode = parser.ParseComments | parser.PackageClauseOnly
			}
			tree, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, mode)
			must.NoError(t, err)
			all = append(all, source{
				pkg: p, name: short(p.ImportPath) + "/" + name, files: files, tree: tree,
				test: i >= code, generated: generated,
			})
		}
	}
	return all
}

func (s source) at(n ast.Node) string {
	return fmt.Sprintf("%s:%d", s.name, s.files.Position(n.Pos()).Line)
}

func (s source) lines(n ast.Node) int {
	return s.files.Position(n.End()).Line - s.files.Position(n.Pos()).Line + 1
}

// function returns the name of the function around n, as "folder.Name".
func (s source) function(n ast.Node) string {
	for _, d := range s.tree.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Pos() <= n.Pos() && n.End() <= f.End() {
			return short(s.pkg.ImportPath) + "." + declaredNames(f)[0]
		}
	}
	return ""
}

func packageComments(t *testing.T, all []source) {
	t.Helper()
	comments := map[string]string{}
	names := map[string]string{}
	for _, s := range all {
		path := short(s.pkg.ImportPath)
		names[path] = s.pkg.Name
		if s.tree.Doc != nil && !strings.HasSuffix(s.tree.Name.Name, "_test") {
			comments[path] += s.tree.Doc.Text()
		}
		if s.generated && len(s.tree.Comments) > 1 {
			// The generator leaves a line between the comment and the package.
			comments[path] = s.tree.Comments[1].Text()
		}
	}
	for path, name := range names {
		start := "Package " + name + " "
		switch base := filepath.Base(path); {
		case name == "main" && strings.HasPrefix(comments[path], strings.ToUpper(base[:1])+base[1:]+" "):
			continue // as the toolchain's own commands do it
		case name == "main":
			start = "Command " + base + " "
		case path == "api/linkpb":
			start = "Package machinelink " // Its comment says why it is not below the module's name.
		case below(path, "api"):
			start = "Package " + module + "."
		}
		if !strings.HasPrefix(comments[path], start) {
			t.Errorf("%s has no comment that begins with %q and says what it is for and what it must not know", path, start)
		}
	}
}

func bannedCalls(t *testing.T, all []source) {
	t.Helper()
	for _, s := range all {
		if s.generated {
			continue
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if why := bannedCall(s, n); why != "" {
					t.Errorf("%s: %s", s.at(n), why)
				}
			case *ast.GoStmt:
				if isSequentialTest(s) {
					t.Errorf("%s: %s", s.at(n), sequentialWhy)
				}
				if servesClients(s) {
					t.Errorf("%s: a panic in this goroutine would end the node, whichever client it serves: use internal/task", s.at(n))
				}
			case *ast.FuncDecl:
				if n.Recv == nil && n.Name.Name == "init" {
					t.Errorf("%s: func init runs implicitly: call it from a constructor or from main", s.at(n))
				}
			}
			return true
		})
	}
}

// bannedCall says why sel may not stand in s, or nothing.
func bannedCall(s source, sel *ast.SelectorExpr) string {
	if sel.Sel.Name == "Go" && isSequentialTest(s) {
		return sequentialWhy
	}
	pkg, ok := sel.X.(*ast.Ident)
	if !ok {
		return stampedByClock(s, sel)
	}
	call := pkg.Name + "." + sel.Sel.Name
	switch call {
	case "context.Background", "context.TODO":
		if !s.test && s.pkg.Name != "main" && !below(short(s.pkg.ImportPath), "test") && !slices.Contains(rootContexts(), s.function(sel)) {
			return call + " outside of main and tests: take the context from the caller, or see rootContexts in test/imports/table_test.go"
		}
	case "sync.WaitGroup":
		if servesClients(s) {
			return "a panic in a function of a sync.WaitGroup would end the node, whichever client it serves: use task.WaitGroup"
		}
	case "time.Sleep":
		return "time.Sleep waits for a guessed time: wait for a channel, with task.Sleep, or with internal/wait in tests"
	case "timestamppb.Now":
		if stamps(s) {
			return call + stampWhy
		}
	case "time.Now", "time.Since", "time.Until":
		if !s.test && deterministic(short(s.pkg.ImportPath)) {
			return call + " in the state machine: nodes would differ; use the entry's time"
		}
	}
	return ""
}

const sequentialWhy = "this package is tested without the race detector: move a test that starts goroutines to fsm/state, " +
	"or take the package out of sequential_packages in GNUmakefile"

// isSequentialTest tells whether s is a test that never runs with the race detector.
func isSequentialTest(s source) bool {
	return s.test && slices.Contains([]string{"fsm", "fsm/state/handover", "test/sim"}, short(s.pkg.ImportPath))
}

// servesClients tells whether s answers anybody who can reach a node.
func servesClients(s source) bool {
	const folders = "agent/edge -agent/edge/certs -agent/edge/zone agent/web internal/upload rpc"
	return !s.test && matches(s.pkg.ImportPath, folders)
}

const stampWhy = " as a time that others see: use the cluster's time, or clock.Now, which tests can set wrong"

// stampedByClock says why the time of a clock may not be taken for a stamp, if
// sel is time.Now().Unix() or one of its like.
func stampedByClock(s source, sel *ast.SelectorExpr) string {
	if !strings.HasPrefix(sel.Sel.Name, "Unix") || types.ExprString(sel.X) != "time.Now()" || !stamps(s) {
		return ""
	}
	return "time.Now()." + sel.Sel.Name + stampWhy
}

// stamps tells whether what s stamps is seen by others.
func stamps(s source) bool {
	pkg := short(s.pkg.ImportPath)
	return !s.test && !below(pkg, "test") && !below(pkg, "scripts") && !below(pkg, "rpc/rpctest")
}

func deterministic(pkg string) bool { return below(pkg, "fsm") }

// receiver is the name of the type whose method f is.
func receiver(f *ast.FuncDecl) string {
	expr := f.Recv.List[0].Type
	if star, ok := expr.(*ast.StarExpr); ok {
		expr = star.X
	}
	if generic, ok := expr.(*ast.IndexExpr); ok {
		expr = generic.X
	}
	if name, ok := expr.(*ast.Ident); ok {
		return name.Name
	}
	return ""
}

func nameComments(t *testing.T, all []source) {
	t.Helper()
	for _, s := range all {
		if s.generated || s.test || s.pkg.Name == "main" {
			continue
		}
		for _, d := range s.tree.Decls {
			for _, name := range undocumented(d) {
				t.Errorf("%s: %s has no comment", s.at(d), name)
			}
		}
	}
}

// undocumented lists the exported names that d declares without a comment. In
// a group, the comment of the group or of the line will do.
func undocumented(d ast.Decl) []string {
	switch d := d.(type) {
	case *ast.FuncDecl:
		exported := d.Name.IsExported() && (d.Recv == nil || ast.IsExported(receiver(d)))
		if exported && d.Doc == nil && !wellKnown.MatchString(d.Name.Name) {
			return []string{d.Name.Name}
		}
	case *ast.GenDecl:
		var names []string
		for _, spec := range d.Specs {
			if t, ok := spec.(*ast.TypeSpec); ok && t.Name.IsExported() && d.Doc == nil && t.Doc == nil && t.Comment == nil {
				names = append(names, t.Name.Name)
			}
			if v, ok := spec.(*ast.ValueSpec); ok && v.Names[0].IsExported() && d.Doc == nil && v.Doc == nil && v.Comment == nil {
				names = append(names, v.Names[0].Name)
			}
		}
		return names
	}
	return nil
}

// wellKnown are methods whose meaning their standard interface gives.
var wellKnown = regexp.MustCompile(`^(Error|Unwrap|String|Len|Less|Swap|Close)$`)
