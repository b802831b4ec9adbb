package imports

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// declaration matches `folder.Name` and `folder.Type.Method` in a document.
var declaration = regexp.MustCompile("`((?:[a-z]+/)*[a-z]+)\\.([A-Za-z]+(?:\\.[A-Za-z]+)?)`")

func architectureNames(t *testing.T, all []source) {
	t.Helper()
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
	for _, page := range []string{"docs/contributing/architecture.md", "CONTRIBUTING.md"} {
		found := declaration.FindAllStringSubmatch(readPage(t, "../../"+page), -1)
		if len(found) == 0 {
			t.Fatalf("found no names in %s", page)
		}
		for _, m := range found {
			isFile := slices.Contains([]string{"go", "mod", "proto", "sh", "tar.gz", "txt"}, m[2])
			if name := m[1] + "." + m[2]; !declared[name] && !isFile {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

// codePath matches a path in a document, such as `rpc/job` or `command/job*.go`.
var codePath = regexp.MustCompile("`([a-z]+/[a-z0-9_/*]*(?:\\.go|\\.proto)?)`")

func TestDocumentsNamePathsThatExist(t *testing.T) {
	for _, page := range []string{"docs/contributing/architecture.md", "CONTRIBUTING.md"} {
		found := codePath.FindAllStringSubmatch(readPage(t, filepath.Join(root, page)), -1)
		if len(found) == 0 {
			t.Fatalf("found no paths in %s", page)
		}
		for _, m := range found {
			top, _, _ := strings.Cut(m[1], "/")
			if _, err := os.Stat(filepath.Join(root, top)); err != nil || top == "bin" {
				continue // The path is relative to another folder, or it is made by a build.
			}
			if files, _ := filepath.Glob(filepath.Join(root, m[1])); len(files) == 0 {
				t.Errorf("%s names %s, which does not exist", page, m[1])
			}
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
