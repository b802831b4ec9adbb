package pushed

import (
	"os"
	"path"
	"path/filepath"
	"testing"

	"waypoint/test/must"
)

func TestAChangeOfAUsedPackageConcernsTheApp(t *testing.T) {
	const usesUI = `{"@shop/ui": "workspace:*"}`
	for name, c := range map[string]struct{ below, watch, ofRoot, ofWeb string }{
		"the package":       {"", "apps/web", "{}", usesUI},
		"all below it":      {"", "apps/web/**", "{}", usesUI},
		"a folder of it":    {"", "apps/web/src", "{}", usesUI},
		"some of its files": {"", "apps/w*/src/*.ts", "{}", usesUI},
		"its parent":        {"", "apps", "{}", usesUI},
		"a nested monorepo": {"js", "js/apps/web/src", "{}", usesUI},
		"an alias":          {"", "apps/web", "{}", `{"design": "workspace:@shop/ui@*"}`},
		"a path":            {"", "apps/web", "{}", `{"design": "workspace:../../packages/ui"}`},
		"a link":            {"", "apps/web", "{}", `{"design": "link:../../packages/ui/"}`},
		"the root uses it":  {"", "apps/web", `{"@shop/ui": "*"}`, "{}"},
	} {
		root := t.TempDir()
		for file, text := range map[string]string{
			"package.json":                `{"workspaces": ["apps/*", "packages/*"], "dependencies": ` + c.ofRoot + "}",
			"apps/web/package.json":       "\ufeff" + `{"name": "web", "dependencies": ` + c.ofWeb + "}",
			"apps/web/src/a.ts":           "",
			"packages/ui/package.json":    `{"name": "@shop/ui"}`,
			"packages/other/package.json": `{"name": "design"}`,
		} {
			full := filepath.Join(root, c.below, file)
			must.NoError(t, os.MkdirAll(filepath.Dir(full), 0o755))
			must.NoError(t, os.WriteFile(full, []byte(text), 0o644))
		}

		paths := (&Commit{Root: root}).Paths(c.watch)
		for changed, want := range map[string]bool{"packages/ui/button.ts": true, "package-lock.json": true, "packages/other/a.ts": false} {
			if got := Touches(paths, path.Join(c.below, changed)); got != want {
				t.Errorf("%s: a change of %s concerns the app: %t, want %t", name, changed, got, want)
			}
		}
	}
}

func TestTouches(t *testing.T) {
	for _, c := range []struct {
		glob, changed string
		want          bool
	}{
		{"apps/web", "apps/web/src/a.ts", true},
		{"apps/web/", "apps/web-admin/a.ts", false},
		{"", "README.md", true},
		{".", "README.md", true},
		{"tsconfig*.json", "tsconfig.base.json", true},
		{"package.json", "docs/package.json", false},
		{"packages/*/src", "packages/ui/src/a.ts", true},
		{"packages/*/src", "packages/ui/README.md", false},
		{"packages/**/*.ts", "packages/ui/a/b/c.ts", true},
		{"app/[id]", "app/[id]/page.tsx", true},
		{"vendor/theme/css", "vendor/theme", true},
	} {
		if got := Touches([]string{c.glob}, c.changed); got != c.want {
			t.Errorf("Touches(%q, %q) = %v, want %v", c.glob, c.changed, got, c.want)
		}
	}
}
