package projectfile

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
	"waypoint/test/saved"
)

// envOf returns the environment of the app "x" of the project that files are.
func envOf(t *testing.T, files map[string]string) (map[string]string, error) {
	t.Helper()
	dir := t.TempDir()
	put(t, dir, files)
	project, err := LoadProject(filepath.Join(dir, FileName), Options{})
	if err != nil {
		return nil, err
	}
	defer project.Close()
	return project.App("x").Env, nil
}

func withEnv(variables, value string) string {
	return "project = \"p\"\n" + variables + "\napp \"x\" {\nconfig {\nenv = {\nV = " + value + "\n}\n}\n}\n"
}

func TestNumbersKeepTheirText(t *testing.T) {
	for _, c := range []struct{ variable, given, value, want string }{
		{`type = string`, `1.10`, `var.v`, "1.10"},
		{`default = "latest"`, `01234`, `var.v`, "01234"},
		{``, `12e4567`, `var.v`, "12e4567"},
		{``, `-0500`, `var.v`, "-0500"},
		{`type = list(string)`, `[1.10, 007]`, `join(" ", var.v)`, "1.10 007"},
		{`default = { a = 1.0 }`, ``, `var.v.a`, "1.0"},
		{`default = 1.9`, `1.10`, `"v${var.v}"`, "v1.10"},
		{`default = 1.10`, ``, `format("%s", var.v)`, "1.10"},
		{`default = ""`, ``, `true ? 1.10 : 2`, "1.10"},

		// What needs a number still gets one.
		{`type = number`, `1.10`, `var.v`, "1.1"},
		{`type = list(number)`, `[1e3, -01]`, `jsonencode(var.v)`, "[1000,-1]"},
		{`default = 0.50`, ``, `var.v == 0.5 && 1.0 == 1`, "true"},
		{`default = 1.0`, `2.0`, `jsonencode([var.v, 3.0])`, "[2,3]"},
		{`default = 1.0`, `2`, `contains([2.0], var.v)`, "true"},
		{`default = { a = 0.50, b = [1.0] }`, ``, `"${var.v.a} ${var.v.a == 0.5} ${jsonencode(var.v)}"`, `0.50 true {"a":0.5,"b":[1]}`},
		{`default = [1]`, `[1.10, "1.10"]`, `"${var.v[0]} ${jsonencode(var.v)}"`, `1.10 [1.1,"1.10"]`},
		{`type = list(any)`, "[\n2.0, # two\n3\n]", `contains(var.v, 2)`, "true"},
		{`type = list(string)`, `[1.10]`, `jsonencode(var.v)`, `["1.10"]`},
		{`default = [12e999999999]`, ``, `jsonencode(var.v)`, `["12e999999999"]`},
		{`default = 2.50`, ``, `max(var.v, 01) * - 2.0`, "-5"},
		{`default = - 1.50`, ``, `var.v`, "-1.5"},
		{`default = ""`, ``, `{ 01 = - 1.0 }[01]`, "-1"},
	} {
		files := []map[string]string{{}}
		if c.given != "" {
			files[0]["a.auto.wpvars"] = "v = " + c.given
		}
		if strings.Contains(c.given, "1.10") && !strings.Contains(c.given, "007") {
			files = append(files, map[string]string{"a.auto.wpvars.json": `{"v": ` + c.given + `}`})
		}
		for _, all := range files {
			all[FileName] = withEnv("variable \"v\" {\n"+c.variable+"\n}", c.value)
			if env, err := envOf(t, all); err != nil || env["V"] != c.want {
				t.Errorf("%+v: %.40q, %v", c, env["V"], err)
			}
		}
	}
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	const want = "für\nalle\n"
	fromVariable := withEnv(`variable "v" {}`, "var.v")
	for _, c := range []struct{ name, text, project string }{
		{FileName, withEnv("", "<<-EOT\n  für\n  alle\n  EOT"), ""},
		{"a.auto.wpvars", "v = <<EOT\nfür\nalle\nEOT\n", fromVariable},
		{"a.auto.wpvars.json", "{\n\"v\": \"für\\nalle\\n\"\n}\n", fromVariable},
		{"a.txt", want, withEnv("", `file("a.txt")`)},
		{"a.json", "[\n\"für\\nalle\\n\"]\n", withEnv("", `jsondecode(file("a.json"))[0]`)},
		{"a.csv", "name\n\"für\nalle\n\"\n", withEnv("", `csvdecode(file("a.csv"))[0].name`)},
		{"a.tpl", "für\n${\"alle\"}\n", withEnv("", `file(templatefile("a.tpl"))`)},
	} {
		read := func(raw string) (map[string]string, error) {
			files := map[string]string{FileName: c.project}
			files[c.name] = raw
			return envOf(t, files)
		}
		for form, raw := range saved.Readable(c.text) {
			if env, err := read(raw); err != nil || env["V"] != want {
				t.Errorf("%s, %s: %q, %v", c.name, form, env["V"], err)
			}
		}
		for says, raw := range saved.Unreadable(c.text) {
			if _, err := read(raw); err == nil || !strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), c.name) || strings.Count(err.Error(), "\n") > 1 {
				t.Errorf("%s, %s: %v", c.name, says, err)
			}
		}
	}
	if env, err := envOf(t, map[string]string{FileName: saved.Latin1("# für\n/* für */\n") + withEnv("", `"ü"`)}); err != nil || env["V"] != "ü" {
		t.Errorf("comments in Latin-1: %q, %v", env["V"], err)
	}
}

func TestOtherSpellingsOfValues(t *testing.T) {
	project := withEnv(`variable "v" { type = list(string) }`, "var.v[0]")
	if env, err := envOf(t, map[string]string{FileName: project, "a.auto.wpvars.json": `{"v": ["\/\ud83d\udd11\ufffd"]}`}); err != nil || env["V"] != "/🔑\ufffd" {
		t.Errorf("escapes of JSON: %q, %v", env["V"], err)
	}
	if _, err := envOf(t, map[string]string{FileName: project, "a.auto.wpvars.json": `{"v": "\ud83d"}`}); err == nil || !strings.Contains(err.Error(), "half a character") {
		t.Errorf("half a character: %v", err)
	}
	if _, err := envOf(t, map[string]string{FileName: project, "a.auto.wpvars.json": "{\n\"v\": [],\n}"}); err == nil || !strings.Contains(err.Error(), "Line 3") {
		t.Errorf("a trailing comma: %v", err)
	}
	if _, err := envOf(t, map[string]string{FileName: "project =\u00a0\"p\""}); err == nil || !strings.Contains(err.Error(), "1,10: Invisible character: U+00A0") {
		t.Errorf("a no-break space: %v", err)
	}
	if _, err := Variables(write(t, project), nil, nil, []string{"WP_VAR_v=f\xfcr"}); err == nil || !strings.Contains(err.Error(), `"v" is not UTF-8`) {
		t.Errorf("Latin-1 in the environment: %v", err)
	}
}

func TestDeliveredFilesKeepTheirBytes(t *testing.T) {
	const raw = "\ufeffa\r\n"
	path := write(t, `project = "p"
app "x" {
  config {
    file = { "/map" = file("a"), "/part" = "<${file("a")}>" }
    file "/block" { content = file("a") }
  }
}`)
	put(t, filepath.Dir(path), map[string]string{"a": raw})
	project, err := LoadProject(path, Options{})
	must.NoError(t, err)
	got := map[string]string{}
	for _, file := range project.App("x").Files {
		got[file.Path] = file.Content
	}
	if want := map[string]string{"/map": raw, "/block": raw, "/part": "<a\n>"}; !maps.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
