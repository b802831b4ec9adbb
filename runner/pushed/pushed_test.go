package pushed

import "testing"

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
