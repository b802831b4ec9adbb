package imports

import (
	"go/ast"
	"os"
	"regexp"
	"testing"
)

// declaration matches `folder.Name` and `folder.Type.Method` in a document.
var declaration = regexp.MustCompile("`((?:[a-z]+/)*[a-z]+)\\.([A-Za-z]+(?:\\.[A-Za-z]+)?)`")

func architectureNames(t *testing.T, all []source) {
	t.Helper()
	document, err := os.ReadFile("../../docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	declared := map[string]bool{}
	for _, s := range all {
		if s.generated || s.test {
			continue
		}
		for _, d := range s.tree.Decls {
			for _, name := range declaredNames(d) {
				declared[short(s.pkg.ImportPath)+"."+name] = true
			}
		}
	}
	found := declaration.FindAllStringSubmatch(string(document), -1)
	if len(found) == 0 {
		t.Fatal("found no names in docs/architecture.md")
	}
	for _, m := range found {
		if name := m[1] + "." + m[2]; !declared[name] {
			t.Errorf("docs/architecture.md names %s, which does not exist", name)
		}
	}
}

// declaredNames lists the functions, methods ("Type.Method") and types of d.
func declaredNames(d ast.Decl) []string {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Recv != nil {
			return []string{receiver(d) + "." + d.Name.Name}
		}
		return []string{d.Name.Name}
	case *ast.GenDecl:
		var names []string
		for _, spec := range d.Specs {
			if t, ok := spec.(*ast.TypeSpec); ok {
				names = append(names, t.Name.Name)
			}
		}
		return names
	}
	return nil
}
