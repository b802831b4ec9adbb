package imports

import (
	"slices"
	"strings"
	"testing"
)

// The entrypoint runs in other people's containers: every dependency, direct or
// not, makes it bigger and more likely to fail.
func TestEntrypointDependencies(t *testing.T) {
	for _, p := range goList(t, "-deps", "-tags=grpcnotrace", root+"/cmd/waypoint-entrypoint") {
		name := short(p.ImportPath)
		switch {
		case p.Standard:
			if why, ok := entrypointNever()[name]; ok {
				t.Errorf("the entrypoint depends on %s: %s", name, why)
			}
		case below(name, "internal"):
			if !slices.Contains(entrypointLibraries(), strings.TrimPrefix(name, "internal/")) {
				t.Errorf("the entrypoint depends on %s: allow it in test/imports/table_test.go if it has to", name)
			}
		case strings.HasPrefix(p.ImportPath, module+"/"):
			if !slices.ContainsFunc(entrypointPackages(), func(folder string) bool { return below(name, folder) }) {
				t.Errorf("the entrypoint depends on %s: allow it in test/imports/table_test.go if it has to", name)
			}
		default:
			if !slices.ContainsFunc(entrypointModules(), func(path string) bool { return below(p.ImportPath, path) }) {
				t.Errorf("the entrypoint depends on %s: allow it in test/imports/table_test.go if it has to", p.ImportPath)
			}
		}
	}
}
