package eval_test

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

// evaluate returns the value of an expression in a project with some files.
func evaluate(t *testing.T, dir, expr string) (string, error) {
	t.Helper()
	path := filepath.Join(dir, projectfile.FileName)
	text := "project = \"p\"\napp \"x\" {\n  path = \"sub\"\n  config {\n    env = { V = " + expr + " }\n  }\n}\n"
	put(t, dir, map[string]string{projectfile.FileName: text})
	p, err := projectfile.LoadProject(path, projectfile.Options{})
	if err != nil {
		return "", err
	}
	defer p.Close()
	return p.App("x").Env["V"], nil
}

func put(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
}

func TestFunctions(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, map[string]string{"a.json": `{"x": [1, "two"]}`, "t.tpl": "${app.name} ${n}%{ if n > 1 }s%{ endif }", "d/e/t.tpl": "${templatestring(\"$${app.name} $${n}\")}"})
	for expr, want := range map[string]string{
		`jsondecode(file("a.json")).x[1]`:                "two",
		`file(abspath("a.json"))`:                        `{"x": [1, "two"]}`,
		`filebase64("a.json")`:                           "eyJ4IjogWzEsICJ0d28iXX0=",
		`base64decode(base64encode("ü"))`:                "ü",
		`fileexists("a.json") && !fileexists("b")`:       "true",
		`basename(dirname("/a/b/c"))`:                    "b",
		`join("-", [for n in range(3) : n * 2])`:         "0-2-4",
		`templatestring("$${n}!", { n = 1 })`:            "1!",
		`file(templatefile("t.tpl", { n = 2 }))`:         "x 2s",
		`basename(templatefile("t.tpl", { n = 2 }))`:     "t.tpl",
		`file("${templatedir("d", { n = 1 })}/e/t.tpl")`: "x 1",
		`substr(timestamp(), 10, 1)`:                     "T",
		`format("%05.1f", 2.25)`:                         "002.2",
		`replace("a-b", "-", "_")`:                       "a_b",
		`length(distinct(concat(["a"], ["a", "b"])))`:    "2",
		`coalesce(null, "b")`:                            "b",
		`tostring(true)`:                                 "true",
		`{ default = "here" }[workspace.name]`:           "here",
		`sort(setunion(["b"], ["a"]))[0]`:                "a",
		`regex("[^/]+$", "linux/arm64")`:                 "arm64",
		`path.app == "${path.project}/sub"`:              "true",
		`lookup({ a = 1 }, "b", 2)`:                      "2",
		`indent(2, "a\nb")`:                              "a\n  b",
		`urlencode("a b&c")`:                             "a+b%26c",
		`substr(base64gzip("a"), 0, 4)`:                  "H4sI",
	} {
		if got, err := evaluate(t, dir, expr); err != nil || got != want {
			t.Errorf("%s is %q, %v; want %q", expr, got, err, want)
		}
	}
	for expr, want := range map[string]string{
		`file("none")`:             "no such file",
		`file("/dev/zero")`:        "not a file",
		`templatefile("t.tpl")`:    `t.tpl:1,15: Unknown variable`,
		`templatestring("x", "y")`: "must be a map",
		`fiel("a.json")`:           `There is no function named "fiel"`,
		`templatefile("loop.tpl")`: "use each other",
		`base64decode("////")`:     "not UTF-8",
		`gitrefhash()`:             "git",
	} {
		put(t, dir, map[string]string{"loop.tpl": `${templatefile("loop.tpl")}`})
		if _, err := evaluate(t, dir, expr); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v\nwant %s", expr, err, want)
		}
	}
}

func TestFilesMatchPatterns(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, map[string]string{"conf/a.tpl": "", "conf/b.txt": "", "conf/.c.tpl": "", "conf/x/d.tpl": "", "conf/x/y/e.tpl": "", "b.txt": ""})
	if err := errors.Join(os.Symlink("a.tpl", filepath.Join(dir, "conf/link.tpl")), os.Symlink("none", filepath.Join(dir, "conf/broken.tpl")),
		os.Symlink("conf", filepath.Join(dir, "same"))); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		`"conf", "*.tpl"`:              ".c.tpl a.tpl link.tpl",
		`"same", "?.tpl"`:              "a.tpl",
		`"conf", "**/*.tpl"`:           ".c.tpl a.tpl link.tpl x/d.tpl x/y/e.tpl",
		`".", "conf/*/d.tpl"`:          "conf/x/d.tpl",
		`path.project, "*.txt"`:        "b.txt",
		`".", "{conf/a,conf/b,b}.t*t"`: "b.txt conf/b.txt",
		`"conf", "[ab].{tpl,txt}"`:     "a.tpl b.txt",
		`".", "conf"`:                  "",
		`"none", "**"`:                 "",
	} {
		if got, err := evaluate(t, dir, `join(" ", fileset(`+args+`))`); err != nil || got != want {
			t.Errorf("fileset(%s) has %q, %v; want %q", args, got, err, want)
		}
	}
}

func TestGitFunctions(t *testing.T) {
	dir := t.TempDir()
	git := func(args ...string) string {
		t.Helper()
		cmd := exec.Command("git", append([]string{"-c", "user.name=t", "-c", "user.email=t@example.com"}, args...)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	is := func(expr, want string) {
		t.Helper()
		if got, err := evaluate(t, dir, expr); err != nil || !strings.HasPrefix(got, want) || !strings.Contains(want, "_") && got != want {
			t.Errorf("%s is %q, %v; want %q", expr, got, err, want)
		}
	}
	git("init", "-q")
	put(t, dir, map[string]string{".gitignore": projectfile.FileName, "a": "1"})
	git("add", ".")
	git("commit", "-q", "-m", "first")
	hash := git("rev-parse", "HEAD")
	is(`gitrefhash()`, hash)
	is(`gitrefpretty()`, hash[:12])
	git("tag", "v1")
	git("remote", "add", "origin", "https://git.example.com/a.git")
	is(`gitrefpretty()`, "v1")
	is(`gitreftag()`, "v1")
	is(`gitremoteurl("origin")`, "https://git.example.com/a.git")
	put(t, dir, map[string]string{"a": "2"})
	is(`gitrefpretty()`, "v1_CHANGES_")
}

// Small files that would take hours or all memory.
func TestEvaluationIsBounded(t *testing.T) {
	dir := t.TempDir()
	all := func(n int, text string) string { return strings.TrimSuffix(strings.Repeat(text+", ", n), ", ") }
	loops := "1"
	for _, v := range []string{"a", "b", "c", "d", "e", "f"} {
		loops = "[for " + v + " in range(1000) : " + loops + "]"
	}
	laughs := "\"ha\""
	for range 12 {
		laughs = "[for x in [" + laughs + "] : \"" + strings.Repeat("${x}", 50) + "\"][0]"
	}
	shared := "[1]"
	for range 12 {
		shared = "[for x in [" + shared + "] : [" + all(50, "x") + "]][0]"
	}
	deep, err := json.Marshal(strings.Repeat("[", 200_000))
	must.NoError(t, err)
	for name, expr := range map[string]string{
		"loops":       "jsonencode(" + loops + ")",
		"errors":      strings.ReplaceAll("jsonencode("+loops+")", ": 1", ": null.x"),
		"laughs":      laughs,
		"shared":      "jsonencode(" + shared + ")",
		"equality":    "length([for x in [" + shared + "] : x == x])",
		"number":      "1e99999999 * 1",
		"power":       "[for x in [1e300000] : \"${" + strings.Repeat("x*", 10_000/4) + "x}\"][0]",
		"format":      `format("%999999999d", 1)`,
		"precision":   `format("%.999999999f", 1)`,
		"formatlist":  `jsonencode(formatlist("%99999d", range(1000)))`,
		"indent":      `indent(999999999, "a\nb")`,
		"replace":     `replace(` + strings.Repeat(`replace(`, 8) + `"aaaaaaaaaaaaaaaaaaaa"` + strings.Repeat(`, "a", "aaaaaaaaaaaaaaaaaaaa")`, 8) + `, "a", "b")`,
		"join":        `join(join("0123456789", range(1000)), range(1000)) == join(join("0123456789", range(1000)), range(1000)) ? join(join(join("0123456789", range(1000)), range(1000)), range(1000)) : ""`,
		"setproduct":  `length(setproduct(` + all(8, "range(100)") + `))`,
		"distinct":    `length(distinct(concat([for a in range(10) : range(a * 1000, a * 1000 + 1000)]...)))`,
		"regex":       `length(regexall("(a?){1000}(a?){1000}b", join("", [for x in range(1000) : "aaaaaaaaaaaaaaaaaaaaaaaaaa"])))`,
		"YAML":        indented(t),
		"patterns":    `fileset(".", "` + strings.Repeat("{a,b}", 100) + `")`,
		"nested JSON": `jsondecode(` + string(deep) + `)`,
		"template":    `templatestring("%%{ for a in range(1000) }%%{ for b in range(1000) }%%{ for c in range(1000) }` + strings.Repeat("x", 1000) + `%%{ endfor }%%{ endfor }%%{ endfor }")`,
	} {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := evaluate(t, dir, expr)
			runtime.ReadMemStats(&after)
			if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "too much time and memory") {
				t.Errorf("error is %.300v", err)
			}
			if made := (after.TotalAlloc - before.TotalAlloc) >> 20; made > 2048 {
				t.Errorf("it allocated %d MiB", made)
			}
		})
	}
}
