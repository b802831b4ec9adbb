package agentfile

import (
	"errors"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/test/must"
)

// agentValues has one setting of each type.
type agentValues struct {
	Name   string
	Count  uint
	On     bool
	Every  time.Duration
	Labels labels
}

// labels is a flag.Getter like that of repeated flags: each Set adds an entry.
type labels map[string]string

func (l labels) Get() any       { return map[string]string(l) }
func (l labels) String() string { return "" }
func (l labels) Set(text string) error {
	key, value, ok := strings.Cut(text, "=")
	if !ok || key == "" {
		return errors.New("use KEY=VALUE")
	}
	l[key] = value
	return nil
}

func readAgent(paths ...string) (*agentValues, map[string]hclfile.Position, error) {
	v := &agentValues{Labels: labels{}}
	set := flag.NewFlagSet("", flag.ContinueOnError)
	set.StringVar(&v.Name, "name", "", "")
	set.UintVar(&v.Count, "count", 0, "")
	set.BoolVar(&v.On, "on", false, "")
	set.DurationVar(&v.Every, "snapshot_every", 0, "")
	set.Var(v.Labels, "label", "")
	var settings []Setting
	set.VisitAll(func(f *flag.Flag) { settings = append(settings, Setting{Name: f.Name, Value: f.Value.(flag.Getter)}) })
	from, err := Read(paths, settings)
	return v, from, err
}

// write writes a configuration file to a new directory and returns its path.
func write(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	put(t, dir, map[string]string{"server.hcl": text})
	return filepath.Join(dir, "server.hcl")
}

// put writes files, which are given by their names, to a directory.
func put(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
}

func TestAgentFileSetsValuesOfAllTypes(t *testing.T) {
	text := "name = \"n1\" # comment\ncount = 7\non = true\nsnapshot_every = \"90s\"\nlabel = { zone = \"a\", \"b c\" = \"d=e\" }\n"
	for name, text := range map[string]string{
		"plain": text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "byte order mark": "\xef\xbb\xbf" + text,
	} {
		v, from, err := readAgent(write(t, text))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if v.Name != "n1" || v.Count != 7 || !v.On || v.Every != 90*time.Second || !maps.Equal(v.Labels, labels{"zone": "a", "b c": "d=e"}) {
			t.Errorf("%s: %+v", name, v)
		}
		if at := from["count"]; len(from) != 5 || at.Line != 2 || at.Column != 9 {
			t.Errorf("%s: set at %v", name, from)
		}
	}
}

func TestLaterAgentFileOverridesEarlierOne(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, map[string]string{
		"a.hcl": "name = \"a\"\ncount = 1\nlabel = { x = \"a\", y = \"a\" }", "b.hcl": "name = \"b\"\nlabel = { x = \"b\" }", "c.txt": "name = \"c\"",
	})
	v, from, err := readAgent(dir)
	if err != nil || v.Name != "b" || v.Count != 1 || !maps.Equal(v.Labels, labels{"x": "b", "y": "a"}) {
		t.Errorf("%+v, %v", v, err)
	}
	if filepath.Base(from["name"].File) != "b.hcl" || filepath.Base(from["count"].File) != "a.hcl" {
		t.Errorf("set at %v", from)
	}
	if v, _, err = readAgent(dir, filepath.Join(dir, "a.hcl")); err != nil || v.Name != "a" {
		t.Errorf("a file after the directory: %+v, %v", v, err)
	}
}

func TestAgentFileMistakesHavePosition(t *testing.T) {
	cases := []struct{ text, want string }{
		{"nmae = \"x\"", `:1,1: Unsupported argument: An argument named "nmae" is not expected here. Did you mean "name"?`},
		{"snapshot-every = \"1m\"", `Did you mean "snapshot_every"?`},
		{"\nname {\n}", `:2,1: Unsupported block type: Blocks of type "name" are not expected here. Did you mean to define argument "name"?`},
		{"name = 5", `:1,8: Invalid value: "name" must be a string.`},
		{"name = null", `"name" must be a string.`},
		{"name = [\"x\"]", `"name" must be a string.`},
		{"on = \"true\"", `"on" must be true or false.`},
		{"count = \"5\"", `"count" must be a whole number`},
		{"count = 1.5", `"count" must be a whole number`},
		{"count = -1", `"count" must be a whole number`},
		{"count = 1e999999999", `"count" must be a whole number`},
		{"count = 18446744073709551616", `"count" must be a whole number`},
		{"snapshot_every = 5", `"snapshot_every" must be a duration`},
		{"snapshot_every = \"5\"", `"snapshot_every" must be a duration`},
		{"label = \"a=b\"", `"label" must be an object of strings`},
		{"label = { a = 1 }", `"label" must be an object of strings`},
		{"label = { a = null }", `"label" must be an object of strings`},
		{"label = { \"\" = \"a\" }", `"label" must be an object of strings`},
		{"name = \"a\"\nname = \"b\"", `:2,1: Attribute redefined: `},
		{"name = other", `:1,8: Variables not allowed: `},
		{"name = upper(\"x\")", `:1,8: Function calls not allowed: `},
		{"name = \"%{for x in [1, 2]}x%{endfor}\"", `This file cannot use loops.`},
		{"name = ", `:1,8: `},
		{"\x7fELF\x02\x01\x01\x00\x00", `: line 1 has NUL bytes`},
		{"\xff\xfen\x00a\x00", `:1,1: `},
		{strings.Repeat("#", maxAgentFile+1), `server.hcl: the file is larger than 64 KiB`},
	}
	for _, c := range cases {
		_, _, err := readAgent(write(t, c.text))
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.60q: %v\nwant %s", c.text, err, c.want)
		}
	}
}

func TestAllAgentFileMistakesAreReported(t *testing.T) {
	bad, missing, empty := write(t, "count = -1\nx = 1\non = 1\nname = \"valid\""), filepath.Join(t.TempDir(), "missing.hcl"), t.TempDir()
	v, _, err := readAgent(bad, missing, empty)
	var mistakes hclfile.Mistakes
	if !errors.As(err, &mistakes) {
		t.Fatal(err)
	}
	var got []hclfile.Position
	for _, m := range mistakes {
		got = append(got, m.Position)
	}
	want := []hclfile.Position{
		{File: bad, Line: 1, Column: 9},
		{File: bad, Line: 2, Column: 1},
		{File: bad, Line: 3, Column: 6},
		{File: missing},
		{File: empty},
	}
	if !slices.Equal(got, want) || v.Name != "valid" {
		t.Errorf("mistakes:\n%v\nwant %v", err, want)
	}
}

func TestDeeplyNestedAgentFileIsRejected(t *testing.T) {
	for _, part := range []string{"(", "[", "{a=", "!", "-", "a?b:", "1+", "\"${", "a{", "%{", "a.", "a[", "f("} {
		text := "name = " + strings.Repeat(part, maxAgentTokens+1) + "1"
		if _, _, err := readAgent(write(t, text)); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", part, err)
		}
	}
}
