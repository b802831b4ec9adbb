package files

import (
	"slices"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"waypoint/runner/projectfile/starter"
	"waypoint/test/must"
)

func TestStaticSiteOfInitLeavesOutPrivateFiles(t *testing.T) {
	a := app(t, map[string]string{
		"index.html": "home", "blog/post.html": "post", ".well-known/security.txt": "mail",
		".env": "x", "blog/.env.local": "x", ".well-known/.env": "x", "production.env": "x", ".git/config": "x",
		".ssh/id": "x", "waypoint.hcl": "x", "a.auto.wpvars.json": "x", "node_modules/a/b.js": "x",
	})
	project, err := starter.For(a.Dir, a.Dir, "site")
	must.NoError(t, err)
	file, mistakes := hclsyntax.ParseConfig([]byte(project.Text), "", hcl.InitialPos)
	var site Body
	mistakes = append(mistakes, hclsyntax.VisitAll(file.Body.(*hclsyntax.Body), func(node hclsyntax.Node) hcl.Diagnostics {
		if block, ok := node.(*hclsyntax.Block); ok && slices.Contains(block.Labels, "files") {
			return gohcl.DecodeBody(block.Body, nil, &site)
		}
		return nil
	})...)
	if mistakes.HasErrors() {
		t.Fatal(mistakes)
	}
	site.Base = ""
	_, image := build(t, Builder{StateDir: t.TempDir()}, a, body(site))
	got := slices.DeleteFunc(list(t, image), func(entry string) bool { return entry[0] == 'd' })
	want := []string{"-rw-r--r-- 0 app/.well-known/security.txt mail", "-rw-r--r-- 0 app/blog/post.html post", "-rw-r--r-- 0 app/index.html home"}
	if !slices.Equal(got, want) {
		t.Errorf("the image has %q", got)
	}
}
