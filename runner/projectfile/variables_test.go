package projectfile

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/errs"
)

const typed = `
project = "p"
variable "text"   { type = string }
variable "number" { type = number }
variable "list" {
  type    = list(string)
  default = ["a"]
}
variable "object" {
  type = object({ user = string, port = number })
  default = null
}
variable "free" { default = { a = 1 } }
variable "none" { default = null }
app "x" {
  config {
    env = {
      TEXT   = var.text
      NUMBER = var.number + 1
      LIST   = join("-", var.list)
      OBJECT = var.object == null ? "null" : "${var.object.user}:${var.object.port}"
      FREE   = jsonencode(var.free)
      NONE   = var.none
    }
  }
}
`

func TestVariablesHaveTypes(t *testing.T) {
	for name, c := range map[string]struct{ given, want map[string]string }{
		"defaults": {
			map[string]string{"text": "[1]", "number": "2"},
			map[string]string{"TEXT": "[1]", "NUMBER": "3", "LIST": "a", "OBJECT": "null", "FREE": `{"a":1}`},
		},
		"given": {
			map[string]string{"text": "${x}", "number": "2", "list": `["b", "c"]`, "object": `{ user = "u", port = 1 }`, "free": `["$${x}"]`, "none": "1"},
			map[string]string{"TEXT": "${x}", "NUMBER": "3", "LIST": "b-c", "OBJECT": "u:1", "FREE": `["${x}"]`, "NONE": "1"},
		},
	} {
		if got := load(t, typed, c.given, "").App("x").Env; !maps.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
	for name, c := range map[string]struct{ value, want string }{
		"number": {"secret", `waypoint.hcl:4,1: Invalid value: The value given for variable "number" does not match its type: a number is required.`},
		"list":   {"secret", `waypoint.hcl:5,1: Invalid value: The value given for variable "list" does not match its type: it must be a literal`},
		"object": {`{ user = "secret" }`, `"object" does not match its type: attribute "port" is required`},
	} {
		_, err := LoadProject(write(t, typed), Options{Given: map[string]string{"text": "", "number": "1", name: c.value}})
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLaterSourcesOfVariablesWin(t *testing.T) {
	text := "project = \"p\"\n"
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		text += "variable \"" + name + "\" {\n  default = \"default\"\n  env = [\"EMPTY\", \"FROM_ENV\"]\n}\n"
	}
	path := write(t, text+"variable \"list\" {}\napp \"x\" {\n  config {\n    env = { V = \"${var.a} ${var.b} ${var.c} ${var.d} ${var.e}\", LIST = var.list }\n  }\n}\n")
	put(t, filepath.Dir(path), map[string]string{
		"a.auto.wpvars":      "c = \"auto\"\nd = \"auto\"\ne = \"auto\"\n",
		"b.auto.wpvars.json": `{"d": "json", "list": 7}`,
	})
	options := Options{
		Environ: []string{"EMPTY=", "FROM_ENV=env"},
		Stored:  map[string]string{"b": "stored", "c": "stored", "d": "stored", "e": "stored", "plugin": "kept"},
		Given:   map[string]string{"e": "given"},
	}
	p := loadFile(t, path, options)
	if got := p.App("x").Env; got["V"] != "env stored auto json given" || got["LIST"] != "7" {
		t.Error(got)
	}
	put(t, filepath.Dir(path), map[string]string{"c.auto.wpvars": "unknown = 1\n"})
	if _, err := LoadProject(path, options); err == nil || !strings.Contains(err.Error(), `c.auto.wpvars: Undeclared variable: The project file has no variable "unknown"`) {
		t.Errorf("an undeclared variable: %v", err)
	}
}

func TestSecretsAreSensitiveOrStoredValues(t *testing.T) {
	path := write(t, `
project = "p"
variable "open"   { default = "open" }
variable "hidden" {
  default   = { user = "u", password = "pass" }
  sensitive = true
}
variable "stored" {}
variable "shown"  { sensitive = false }
`)
	p := loadFile(t, path, Options{Stored: map[string]string{"stored": "s", "shown": "x", "plugin": "p"}})
	want := map[string]string{
		"hidden": `{"password":"pass","user":"u"}`, "hidden.user": "u", "hidden.password": "pass", "stored": "s", "plugin": "p",
	}
	if !maps.Equal(p.Secrets, want) {
		t.Errorf("secrets are %v", p.Secrets)
	}
}

func TestPlaceholdersFitTheTypes(t *testing.T) {
	path := write(t, `
project = "p"
variable "a" { type = map(list(object({ n = number, b = bool, t = tuple([set(string)]) }))) }
variable "b" {}
variable "c" { default = dynamic("vault", { path = "x" }) }
app "x" {
  config {
    env = { V = var.a["1"][0].n + var.b, C = var.c }
  }
}
`)
	if _, err := LoadProject(path, Options{}); err == nil || strings.Count(err.Error(), "Missing value") != 3 || !strings.Contains(err.Error(), "has a default in another system") {
		t.Errorf("without values: %v", err)
	}
	p := loadFile(t, path, Options{Placeholders: true})
	if got := p.App("x").Env; got["V"] != "2" || got["C"] != "1" || strings.Join(p.Missing, " ") != "a b c" {
		t.Errorf("env is %v, missing %v", got, p.Missing)
	}
}

func TestDefaultsCanUseTheWorkspaceAndFunctions(t *testing.T) {
	const text = `
project = "p"
variable "port" {
  type    = number
  default = { "default" = 3000, "production" = 8080 }[workspace.name]
}
variable "here" { default = upper(path.pwd == path.project) }
variable "zones" {
  type    = list(string)
  default = dynamic("terraform-cloud", { output = "zones" })
}
app "x" {
  config {
    env = { V = "${var.port} ${var.here} ${var.zones[1]}" }
  }
}
`
	for workspace, want := range map[string]string{"": "3000 TRUE b", "production": "8080 TRUE b"} {
		if got := load(t, text, map[string]string{"zones": `["a", "b"]`}, workspace).App("x").Env["V"]; got != want {
			t.Errorf("workspace %q has %q, want %q", workspace, got, want)
		}
	}
	if missing, _, err := MissingVariables(write(t, text), Options{}); err != nil || strings.Join(missing, " ") != "zones" {
		t.Errorf("missing are %v, %v", missing, err)
	}
}

func TestVariablesHaveWhatTheFileAccesses(t *testing.T) {
	path := write(t, `
project = "p"
variable "zones" { type = list(string) }
variable "ports" { type = map(number) }
variable "all"   { default = dynamic("terraform-cloud", {}) }
app "x" {
  config {
    env = { V = "${var.zones[2]} ${var.ports.http + var.ports["https"]} ${var.all.name} ${var.all.hosts[1].ip}" }
  }
}
`)
	if got := loadFile(t, path, Options{Placeholders: true}).App("x").Env["V"]; got != "1 2 1 1" {
		t.Errorf("placeholders give %q", got)
	}
	given := map[string]string{"zones": "[1, 2, 3]", "ports": "{ http = 1, https = 8 }", "all": `{ name = "n", hosts = [{}, { ip = "::1" }] }`}
	if got := loadFile(t, path, Options{Given: given}).App("x").Env["V"]; got != "3 9 n ::1" {
		t.Errorf("values give %q", got)
	}
	huge := "project = \"p\"\nvariable \"v\" { sensitive = true }\nlabels = { a = var.v" + strings.Repeat("[255]", 9) + " }\n"
	if _, err := LoadProject(write(t, huge), Options{Placeholders: true}); err == nil || !strings.Contains(err.Error(), "too much time and memory") {
		t.Errorf("a huge placeholder: %v", err)
	}
}
