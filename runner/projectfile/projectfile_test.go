package projectfile

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/projectfile/eval"
	"waypoint/test/must"
)

const good = `
project = "shop"

variable "greeting" { default = "hello" }
variable "copies"   { default = 2 }

app "web" {
  path = "web"
  config {
    env = {
      GREETING = "${var.greeting} from ${workspace.name}"
      COPIES   = var.copies
    }
  }
  build {
    use "exec" { command = ["make", path.app] }
    registry {
      use "noop" {}
    }
    hook {
      when       = "before"
      command    = ["echo", project.name]
      on_failure = "continue"
    }
    hook {
      when    = "after"
      command = ["true"]
    }
  }
  deploy {
    use "local" {
      command   = [artifact.path, app.name]
      instances = var.copies
    }
  }
  workspace "staging" {
    config {
      env = { COPIES = "one" }
    }
    deploy {
      use "noop" {}
    }
  }
}

app "worker" {}
`

func write(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	put(t, dir, map[string]string{FileName: text})
	return filepath.Join(dir, FileName)
}

// put writes files, which are given by their relative paths, below a directory.
func put(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
}

func load(t *testing.T, text string, vars map[string]string, workspace string) *Project {
	t.Helper()
	return loadFile(t, write(t, text), Options{Given: vars, Workspace: workspace})
}

// loadFile loads a project file that must be valid, until the test ends.
func loadFile(t *testing.T, path string, options Options) *Project {
	t.Helper()
	p, err := LoadProject(path, options)
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

func TestProjectFileIsEvaluated(t *testing.T) {
	p := load(t, good, map[string]string{"copies": "3"}, "")
	if p.Name != "shop" || p.Workspace != "default" || strings.Join(p.Names(), " ") != "web worker" {
		t.Fatalf("project is %+v", p)
	}
	web := p.App("web")
	if web.Dir != filepath.Join(p.Dir, "web") {
		t.Errorf("app's directory is %s", web.Dir)
	}
	if web.Env["GREETING"] != "hello from default" || web.Env["COPIES"] != "3" {
		t.Errorf("env is %v", web.Env)
	}
	if web.Registry == nil || web.Registry.Use.Plugin != "noop" || web.Release != nil {
		t.Errorf("stages are wrong: %+v", web)
	}
	before := web.Build.HooksAt(Before)
	if len(before) != 1 || !before[0].Continue || before[0].Command[1] != "shop" || len(web.Build.HooksAt(After)) != 1 {
		t.Errorf("hooks are %+v", web.Build.Hooks)
	}
	var deploy struct {
		Command   []string `hcl:"command"`
		Instances int      `hcl:"instances"`
	}
	err := web.Deploy.Use.Decode(&deploy, map[string]map[string]string{"artifact": {"path": "/x"}})
	if err != nil || deploy.Instances != 3 || strings.Join(deploy.Command, " ") != "/x web" {
		t.Errorf("deploy is %+v, %v", deploy, err)
	}
}

func TestWorkspaceOverridesVariablesAndStages(t *testing.T) {
	web := load(t, good, nil, "staging").App("web")
	if web.Env["GREETING"] != "hello from staging" || web.Env["COPIES"] != "one" {
		t.Errorf("env is %v", web.Env)
	}
	if web.Deploy.Use.Plugin != "noop" || web.Build.Use.Plugin != "exec" {
		t.Error("deploy must be overridden and build must not")
	}
}

func TestPluginBodyErrorsHavePosition(t *testing.T) {
	web := load(t, good, nil, "").App("web")
	err := web.Build.Use.Decode(&struct{}{}, nil)
	if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "waypoint.hcl:16,18: Unsupported argument") {
		t.Errorf("error is %v", err)
	}
}

func TestErrorsHaveLineAndColumn(t *testing.T) {
	cases := []struct{ name, text, want string }{
		{"syntax", "project = \"a\"\napp \"x\" {", "waypoint.hcl:2,9: Unclosed configuration block: "},
		{"no project", "app \"x\" {}", "waypoint.hcl:1,1: Missing required argument: The argument \"project\" is required"},
		{"unknown block", "project = \"a\"\nurl {}", "waypoint.hcl:2,1: Unsupported block type: "},
		{"unknown attribute", "project = \"a\"\napp \"x\" {\n  color = 1\n}", "waypoint.hcl:3,3: Unsupported argument: "},
		{"unknown attribute in workspace", "project = \"a\"\napp \"x\" {\n  workspace \"w\" {\n    color = 1\n  }\n}", "waypoint.hcl:4,5: Unsupported argument: "},
		{"undeclared reference", "project = \"a\"\napp \"x\" {\n  config {\n    env = { A = var.b }\n  }\n}", "waypoint.hcl:4,20: Unsupported attribute: "},
		{"hook side", "project = \"a\"\napp \"x\" {\n  deploy {\n    hook {\n      when = \"during\"\n      command = [\"a\"]\n    }\n  }\n}", "waypoint.hcl:5,14: Invalid hook time: "},
		{"hook command", "project = \"a\"\napp \"x\" {\n  deploy {\n    hook {\n      when = \"after\"\n      command = []\n    }\n  }\n}", "waypoint.hcl:6,17: Empty command: "},
		{"name", "project = \"a b\"", "waypoint.hcl:1,11: Invalid name: "},
		{"two apps", "project = \"a\"\napp \"x\" {}\napp \"x\" {}", "waypoint.hcl:3,5: Duplicate app: "},
		{"no value", "project = \"a\"\nvariable \"v\" {\n}", "Missing value: "},
		{"default of a wrong type", "project = \"a\"\nvariable \"v\" {\n  type = string\n  default = []\n}", "waypoint.hcl:4,13: Invalid default: "},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := LoadProject(write(t, c.text), Options{})
			if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("error is %v\nwant %s", err, c.want)
			}
		})
	}
}

func TestVariablesFromEnvironmentFilesAndFlags(t *testing.T) {
	path := write(t, good)
	file := filepath.Join(t.TempDir(), "v.hcl")
	must.NoError(t, os.WriteFile(file, []byte("copies = 4\ngreeting = \"file\"\n"), 0o600))
	env := []string{"WP_VAR_greeting=env", "WP_VAR_other=x", "HOME=/"}
	vars, err := Variables(path, nil, nil, env)
	if err != nil || len(vars) != 1 || vars["greeting"] != "env" {
		t.Fatalf("from the environment: %v, %v", vars, err)
	}
	vars, err = Variables(path, []string{"greeting=flag=1"}, []string{file}, env)
	if err != nil || vars["greeting"] != "flag=1" || vars["copies"] != "4" {
		t.Fatalf("from all: %v, %v", vars, err)
	}
	if vars, err = Variables(path, nil, nil, []string{"WP_VAR_greeting="}); err != nil || !maps.Equal(vars, map[string]string{"greeting": ""}) {
		t.Errorf("from an empty environment variable: %v, %v", vars, err)
	}
	if _, err := Variables(path, []string{"novalue"}, nil, nil); !errs.Is(err, errs.Invalid) {
		t.Errorf("a flag without a value: %v", err)
	}
	if _, err := LoadProject(path, Options{Given: map[string]string{"other": "x"}}); !errs.Is(err, errs.Invalid) {
		t.Errorf("an undeclared variable: %v", err)
	}
	if _, err := LoadProject(path, Options{Given: map[string]string{"copies": "many"}}); !errs.Is(err, errs.Invalid) {
		t.Errorf("text for a number: %v", err)
	}
}

func TestFindProjectSearchesParents(t *testing.T) {
	path := write(t, good)
	deep := filepath.Join(filepath.Dir(path), "a", "b")
	must.NoError(t, os.MkdirAll(deep, 0o700))
	found, err := FindProject(deep)
	if err != nil || found != path {
		t.Errorf("found %s, %v", found, err)
	}
	if _, err := FindProject(t.TempDir()); !errs.Is(err, errs.NotFound) {
		t.Errorf("without a file: %v", err)
	}
}

func TestTemplateIsValid(t *testing.T) {
	p := load(t, Template("shop", "web"), map[string]string{"greeting": "hi"}, "staging")
	if p.Name != "shop" || p.App("web") == nil || p.App("web").Env["GREETING"] != "hi" {
		t.Errorf("project is %+v", p)
	}
}

func TestExampleIsValid(t *testing.T) {
	p := loadFile(t, filepath.Join("../..", "examples", "hello", FileName), Options{})
	var body struct {
		Command   []string `hcl:"command"`
		Instances int      `hcl:"instances"`
	}
	err := p.App("web").Deploy.Use.Decode(&body, map[string]map[string]string{"artifact": {"path": "/x"}})
	if err != nil || body.Instances != 2 {
		t.Errorf("deploy is %+v, %v", body, err)
	}
}

func TestCommitOfTheOptionsNeedsNoRepository(t *testing.T) {
	path := write(t, "project = \"p\"\napp \"x\" {\n  config {\n    env = { V = \"${gitrefhash()} ${gitrefpretty()}\" }\n  }\n}\n")
	p := loadFile(t, path, Options{Commit: &eval.Commit{Hash: "0123456789abcdef"}})
	if got := p.App("x").Env["V"]; got != "0123456789abcdef 0123456789ab" {
		t.Error(got)
	}
	p = loadFile(t, path, Options{Commit: &eval.Commit{Hash: "0123456789abcdef", Tag: "v1"}})
	if got := p.App("x").Env["V"]; got != "0123456789abcdef v1" {
		t.Error(got)
	}
}
