package projectfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestAForkTakesTheBlocksOfItsSources(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, map[string]string{FileName: `project = "p"
app "web" {
  config {
    env = { A = "top", B = "top", C = "top" }
    workspace "try" { env = { B = "own" } }
    workspace "qa" { env = { A = "qa" } }
    workspace "staging" { env = { A = "staging" } }
    workspace "devon" { env = { A = "live" } }
    workspace "default" { env = { A = "live" } }
  }
  deploy {
    workspace "try" {
      use "local" {}
    }
  }
  workspace "staging" {
    config { env = { B = "staging", C = workspace.name } }
    deploy {
      use "docker" {}
    }
  }
}`})
	for _, c := range []struct{ sources, env, warning string }{
		{"staging", "map[A:staging B:own C:try]", `workspace "staging" also applies`},
		{"staging qa", "map[A:qa B:own C:try]", `may differ from workspace "qa"`},
		{"devon", "map[A:top B:own C:top]", `workspace "devon" does not apply`},
		{"default", "map[A:top B:own C:top]", `workspace "default" does not apply`},
	} {
		p := loadFile(t, In(dir, Options{}), Options{Workspace: "try", Sources: strings.Fields(c.sources)})
		web := p.App("web")
		if fmt.Sprint(web.Env) != c.env || web.Deploy.Use.Plugin != "local" || !strings.Contains(p.Warnings.Error(), c.warning) {
			t.Errorf("a fork of %s has %v on %s, with the warnings %v", c.sources, web.Env, web.Deploy.Use.Plugin, p.Warnings)
		}
	}
}
