package projectfile_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"waypoint/database/engines"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

var update = flag.Bool("update", false, "write the generated parts of the reference instead of checking them")

// The reference has parts that are generated from the types and comments of the code.
func TestReferenceDescribesTheCode(t *testing.T) {
	checkPart(t, "../../docs/reference/project-file.md", "blocks", blocksText(t))
	checkPart(t, "../../docs/reference/project-file.md", "functions", functionsText(t))
	checkPart(t, "../../docs/reference/plugins.md", "plugins", pluginsText(t))
}

// checkPart compares a generated part of a document with text, or with -update replaces it.
func checkPart(t *testing.T, document, name, text string) {
	src, err := os.ReadFile(document)
	must.NoError(t, err)
	begin, end := "<!-- begin "+name+": make generate -->\n", "<!-- end "+name+" -->"
	before, rest, found := strings.Cut(string(src), begin)
	_, after, ended := strings.Cut(rest, end)
	if !found || !ended {
		t.Fatalf("%s has no part between %s and %s", document, begin, end)
	}
	want := before + begin + "\n" + text + "\n" + end + after
	if want == string(src) {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date: run `make generate`", document)
	}
	must.NoError(t, os.WriteFile(document, []byte(want), 0o644))
}

// section is a block of the file or a plugin: types[body] has its attributes.
type section struct {
	// key names the section in the lists of released attributes, so it must never change.
	key string
	// title is the heading. It is the key, unless two sections have the same key.
	title string
	about string
	types structs
	body  string
}

func blocksText(t *testing.T) string {
	var text strings.Builder
	for _, s := range blockSections(t) {
		fmt.Fprintf(&text, "### %s\n\n%s\n%s", s.title, s.about, s.types.table(t, s.body))
	}
	return strings.TrimSpace(text.String()) + "\n"
}

func pluginsText(t *testing.T) string {
	var text strings.Builder
	describedIn := map[string]string{} // the title of the first plugin with the same blocks, by their description
	for _, s := range pluginSections(t) {
		blocks := s.types.nested(t, s.body)
		if title, ok := describedIn[blocks]; ok {
			blocks = fmt.Sprintf("The blocks are the same as in %s.\n\n", title)
		} else if blocks != "" {
			describedIn[blocks] = s.title
		}
		fmt.Fprintf(&text, "## %s\n\n%s\n%s%s", s.title, s.about, s.types.table(t, s.body), blocks)
	}
	return strings.TrimSpace(text.String()) + "\n"
}

// blockSections returns the blocks of the file. Each block is followed by the blocks in it.
func blockSections(t *testing.T) []section {
	types := structsIn(t, ".")
	// The top level decodes these blocks later, so its fields have other types.
	decodedLater := map[string]string{"app": "appBlock", "database": "databaseBlock", "volume": "volumeBlock", "runner": "runnerBlock"}

	order := []string{"rootBlock"}
	names := map[string][]string{} // the names of the blocks, by their type
	parents := map[string]string{} // the type of the first block that contains a type
	var visit func(parent string)
	visit = func(parent string) {
		var added []string
		for _, f := range types.fields(parent) {
			typ := f.typ
			if parent == "rootBlock" {
				typ = cmp.Or(decodedLater[f.name], typ)
			}
			if f.kind != "block" || !types.documented(typ) {
				continue
			}
			if names[typ] == nil {
				added = append(added, typ)
				parents[typ] = parent
			}
			if !slices.Contains(names[typ], f.name) {
				names[typ] = append(names[typ], f.name)
			}
		}
		for _, typ := range added {
			order = append(order, typ)
			visit(typ)
		}
	}
	visit("rootBlock")

	var sections []section
	for _, typ := range order {
		s := section{key: "Top level", about: types.about(t, typ, names[typ]), types: types, body: typ}
		if names[typ] != nil {
			s.key = codeList(names[typ])
		}
		s.title = s.key
		hasSameNames := func(other string) bool { return other != typ && slices.Equal(names[other], names[typ]) }
		if slices.ContainsFunc(order, hasSameNames) {
			s.title += " in " + codeList(names[parents[typ]])
		}
		sections = append(sections, s)
	}
	return sections
}

// pluginSections returns the plugins of each stage.
func pluginSections(t *testing.T) []section {
	table, err := runner.BuiltIn()
	must.NoError(t, err)
	var sections []section
	for _, stage := range []struct {
		name    string
		plugins map[string]any
	}{
		{"build", anyOf(table.Builders)},
		{"registry", anyOf(table.Registries)},
		{"deploy", anyOf(table.Platforms)},
		{"release", anyOf(table.Releasers)},
		{"database", anyOf(engines.All())},
	} {
		for _, name := range slices.Sorted(maps.Keys(stage.plugins)) {
			if name != "noop" {
				sections = append(sections, pluginSection(t, stage.name+": `"+name+"`", stage.plugins[name]))
			}
		}
	}
	return sections
}

func anyOf[P any](plugins map[string]P) map[string]any {
	all := make(map[string]any, len(plugins))
	for name, p := range plugins {
		all[name] = p
	}
	return all
}

// pluginSection describes a plugin with the comment of its type, or if that says nothing, of its package,
// and with that of its body.
func pluginSection(t *testing.T, title string, p any) section {
	typ := reflect.TypeOf(p)
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	types := structsIn(t, filepath.Join("../..", strings.TrimPrefix(typ.PkgPath(), "waypoint/")))
	configurable, ok := p.(plugin.Configurable)
	if !ok {
		t.Fatalf("%s must implement plugin.Configurable", typ)
	}
	body := reflect.TypeOf(configurable.NewBody()).Elem().Name()
	about := cmp.Or(afterColon(types[typ.Name()].doc), afterColon(types["package"].doc))
	if _, more, found := strings.Cut(types[body].doc, ". "); found {
		about += " " + more
	}
	about, err := withSubject(about, "it", "This plugin")
	if err != nil {
		t.Errorf("the comment of %s must say after a colon what the plugin does, and %s may add to it: %v", typ, body, err)
	}
	return section{key: title, title: title, about: wrap(about), types: types, body: body}
}

// afterColon returns what a comment says after its first colon.
func afterColon(doc string) string {
	_, text, _ := strings.Cut(doc, ": ")
	return text
}

// functionsText describes our own functions, and only names those of HCL's standard library.
func functionsText(t *testing.T) string {
	src, err := os.ReadFile("eval/functions.go")
	must.NoError(t, err)
	var standard []string
	var text strings.Builder
	text.WriteString("| function | meaning |\n|---|---|\n")
	all := projectfile.Functions()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if regexp.MustCompile(`"` + name + `": +stdlib\.`).Match(src) {
			standard = append(standard, name)
			continue
		}
		if strings.HasSuffix(name, "dynamic") {
			continue // not supported: see docs/guides/from-waypoint.md
		}
		f := all[name]
		var params []string
		for _, p := range f.Params() {
			params = append(params, p.Name)
		}
		if p := f.VarParam(); p != nil {
			params = append(params, p.Name+"...")
		}
		fmt.Fprintf(&text, "| `%s(%s)` | %s |\n", name, strings.Join(params, ", "), cell(f.Description()))
	}
	const library = "https://pkg.go.dev/github.com/zclconf/go-cty/cty/function/stdlib"
	return text.String() + "\n" + wrap("HCL's [standard functions]("+library+") work too: "+codeList(standard)+".")
}

var example = regexp.MustCompile("(?s)```hcl\n(.*?)```")

// Examples are whole files, or parts of the top level or of an app.
func TestExamplesOfTheReferenceAreValid(t *testing.T) {
	var src []byte
	pages := []string{
		"reference/project-file", "guides/deploying", "guides/configuration", "guides/builds",
		"reference/other-storage", "guides/databases", "guides/volumes", "reference/kubernetes", "guides/sites",
	}
	for _, name := range pages {
		page, err := os.ReadFile("../../docs/" + name + ".md")
		must.NoError(t, err)
		src = append(src, page...)
	}
	table, err := runner.BuiltIn()
	must.NoError(t, err)
	examples := example.FindAllStringSubmatch(string(src), -1)
	if len(examples) < 5 {
		t.Fatalf("found %d examples", len(examples))
	}
	for _, found := range examples {
		text := found[1]
		if !strings.Contains(text, "project =") {
			if !regexp.MustCompile(`(?m)^(app|variable|database|volume) `).MatchString(text) {
				text = "app \"web\" {\n" + text + "}\n"
			}
			text = "project = \"p\"\n" + text
		}
		dir := t.TempDir()
		for name, text := range map[string]string{projectfile.FileName: text, "app.conf.tpl": "level = ${level}\n", "50x.html": "<p>", "maintenance.html": "<p>"} {
			must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		p, err := projectfile.LoadProject(filepath.Join(dir, projectfile.FileName), projectfile.Options{Placeholders: true})
		if err == nil {
			err = errors.Join(slices.Concat(runner.CheckDatabases(p), runner.Check(p.Apps, table), []error{p.Close()})...)
		}
		if err != nil {
			t.Errorf("%v\n%s", err, text)
		}
	}
}
