package projectfile

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"waypoint/internal/hclfile"
	"waypoint/test/must"
)

// The first lines of each file say what it must result in: the names of its apps, the lines of what
// they need and we lack, and the lines of what has no effect.
func TestProjectFilesOfTheOriginalAreValid(t *testing.T) {
	files, err := filepath.Glob("testdata/projects/*.hcl")
	if err != nil || len(files) < 10 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	for _, path := range files {
		t.Run(filepath.Base(path), func(t *testing.T) {
			src, err := os.ReadFile(path)
			must.NoError(t, err)
			expected := func(what string) string {
				found := regexp.MustCompile(`(?m)^# ` + what + `: (.*)$`).FindSubmatch(src)
				if found == nil {
					return ""
				}
				return string(found[1])
			}
			outline, err := LoadOutline(path, "")
			must.NoError(t, err)
			p := loadFile(t, path, Options{Placeholders: true})
			if got := strings.Join(p.Names(), " "); got != expected("apps") || got != strings.Join(outline.Apps, " ") || p.Name != outline.Name {
				t.Errorf("apps are %s, %s", got, outline.Apps)
			}
			var unsupported hclfile.Mistakes
			for _, app := range p.Apps {
				unsupported = append(unsupported, app.Unsupported...)
			}
			if got := lines(unsupported); got != expected("unsupported") {
				t.Errorf("unsupported: %s\n%v", got, unsupported)
			}
			if got := lines(p.Unsupported); got != expected("notes") {
				t.Errorf("notes: %s\n%v", got, p.Unsupported)
			}
		})
	}
}

func lines(list hclfile.Mistakes) string {
	var numbers []string
	for _, m := range list {
		numbers = append(numbers, fmt.Sprint(m.Line))
	}
	return strings.Join(numbers, " ")
}

const scoped = `
project = "${workspace.name}/shop"
labels  = { team = "web", env = "dev" }
config {
  env = { THEME = "plain", WHO = "all" }
  workspace "production" {
    env = { THEME = "bright" }
  }
}
app "group/web" {
  labels = { env = "test" }
  config {
    env = { WHO = "${labels.team} ${labels.env}" }
    workspace "production" {
      env = { WHO = "production" }
    }
  }
  build {
    use "docker" {}
    workspace "production" {
      use "pack" { tag = labels["waypoint/workspace"] }
    }
    hook {
      when    = "before"
      command = ["build"]
    }
  }
  deploy {
    labels = { env = "last" }
    use "docker" { env = labels.env }
    workspace "production" {
      hook {
        when    = "after"
        command = [file("only-there")]
      }
    }
  }
  workspace "staging" {
    config {
      env = { WHO = { staging = "right" }[workspace.name] }
    }
  }
}
`

func TestWorkspacesSelectPartsOfAnApp(t *testing.T) {
	p := load(t, scoped, nil, "")
	web := p.App("group-web")
	if p.Name != "default-shop" || web == nil {
		t.Fatalf("project %s with %s", p.Name, p.Names())
	}
	if web.Env["THEME"] != "plain" || web.Env["WHO"] != "web test" || web.Build.Use.Plugin != "docker" || len(web.Deploy.Hooks) != 0 {
		t.Errorf("app is %+v", web)
	}
	var body struct {
		Env string `hcl:"env"`
	}
	if err := web.Deploy.Use.Decode(&body, nil); err != nil || body.Env != "last" {
		t.Errorf("label in a stage is %q, %v", body.Env, err)
	}
	if got := load(t, scoped, nil, "staging").App("group-web").Env["WHO"]; got != "right" {
		t.Errorf("staging has %q", got)
	}
	path := write(t, scoped)
	if _, err := LoadProject(path, Options{Workspace: "production"}); err == nil || !strings.Contains(err.Error(), "only-there") {
		t.Errorf("the missing file of the selected workspace: %v", err)
	}
	put(t, filepath.Dir(path), map[string]string{"only-there": "check"})
	p = loadFile(t, path, Options{Workspace: "production"})
	web = p.App("group-web")
	if web.Env["THEME"] != "bright" || web.Env["WHO"] != "production" || web.Build.Use.Plugin != "pack" || len(web.Build.Hooks) != 1 ||
		web.Deploy.Use.Plugin != "docker" || web.Deploy.Hooks[0].Command[0] != "check" {
		t.Errorf("app is %+v", web)
	}
}

func TestEntrypointCanBeDisabledAnywhere(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want bool
	}{
		"nowhere":           {"app \"x\" {\n deploy {\n use \"docker\" {\n disable_entrypoint = false \n}\n}\n}", false},
		"project":           {"disable_entrypoint = true\napp \"x\" {}", true},
		"app":               {"app \"x\" {\n disable_entrypoint = true \n}", true},
		"stage":             {"app \"x\" {\n build {\n disable_entrypoint = true \n}\n}", true},
		"registry":          {"app \"x\" {\n build {\n registry {\n disable_entrypoint = true \n}\n}\n}", true},
		"plugin":            {"app \"x\" {\n build {\n use \"docker\" {\n disable_entrypoint = true \n}\n}\n}", true},
		"older name":        {"app \"x\" {\n build {\n use \"docker\" {\n disable_ceb = true \n}\n}\n}", true},
		"workspace":         {"app \"x\" {\n workspace \"default\" {\n disable_entrypoint = true \n}\n}", true},
		"stage's workspace": {"app \"x\" {\n build {\n workspace \"default\" {\n disable_entrypoint = true \n}\n}\n}", true},
		"another workspace": {"app \"x\" {\n workspace \"other\" {\n disable_entrypoint = true \n}\n}", false},
		"not of all apps":   {"disable_entrypoint = true\napp \"x\" {\n workspace \"default\" {\n disable_entrypoint = false \n}\n}", false},
		"replaced stage":    {"app \"x\" {\n build {\n disable_entrypoint = true \n}\n workspace \"default\" {\n build {} \n}\n}", false},
		"but not here":      {"app \"x\" {\n disable_entrypoint = true \n workspace \"default\" {\n disable_entrypoint = false \n}\n}", false},
	} {
		if got := load(t, "project = \"p\"\n"+c.text, nil, "").App("x").NoEntrypoint; got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestNarrowerBlocksReplaceValuesFromOtherSystems(t *testing.T) {
	const text = `
project = "p"
app "x" {
  config {
    env  = { V = dynamic("vault", {}), W = dynamic("vault", {}) }
    file = { "/a" = dynamic("vault", {}), "b" = "relative" }
    workspace "default" {
      env  = { V = "here" }
      file = { "/a" = "here" }
    }
  }
}`
	x := load(t, text, nil, "").App("x")
	if lines(x.Unsupported) != "5 6" || x.Env["V"] != "here" || !strings.Contains(x.Unsupported.Error(), `waypoint.hcl:6,49: The file "b" needs an absolute path`) {
		t.Errorf("env %v, unsupported:\n%v", x.Env, x.Unsupported)
	}
	if x = load(t, text, nil, "other").App("x"); lines(x.Unsupported) != "5 5 6 6" {
		t.Errorf("unsupported:\n%v", x.Unsupported)
	}
}
