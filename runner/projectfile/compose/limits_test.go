package compose_test

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

// numbered repeats a text, with its number from 1 in place of each "#", and the number before in place of each "@".
func numbered(text string, times int) string {
	var b strings.Builder
	for i := 1; i <= times; i++ {
		b.WriteString(strings.NewReplacer("#", fmt.Sprint(i), "@", fmt.Sprint(i-1)).Replace(text))
	}
	return b.String()
}

func TestWhatWouldTakeLongIsRefused(t *testing.T) {
	const web = "services:\n  web:\n    image: x\n"
	list := "[" + strings.Repeat("a,", 1999) + "a]"
	for want, all := range map[string]files{
		"compose.yaml:1,1: there are 257 services":           {"compose.yaml": "services:\n" + numbered("  s#: {image: x}\n", 257)},
		"compose.yaml:2005,7: a mapping or a list may":       {"compose.yaml": web + "    labels:\n" + numbered("      k#: v\n", 2001)},
		"more than 100000 keys and values, counting what":    {"compose.yaml": "x-0: &a0 a\n" + numbered("x-#: &a# [*a@, *a@]\n", 60) + web},
		"compose.yaml:2,47: the values have more than 4":     {"compose.yaml": "x-a: &a " + strings.Repeat("a", 400<<10) + "\nx-b: [" + strings.Repeat("*a, ", 20) + "]\n" + web},
		"compose.yaml:1,10: the alias *a is inside its":      {"compose.yaml": "x-a: &a [*a]\n" + web},
		"more than 5000 aliases":                             {"compose.yaml": "x-a: &a a\n" + numbered("x-#: ["+strings.Repeat("*a,", 1999)+"]\n", 3) + web},
		"this is nested too deeply":                          {"compose.yaml": "x-a: " + strings.Repeat("[", 2000) + strings.Repeat("]", 2000)},
		"are used 1001 times":                                {"compose.yaml": web + strings.Repeat("---\n{}\n", 1000)},
		"which is too often for files with 2":                {"compose.yaml": numbered("x-#: "+list+"\n", 10) + web + numbered("  s#: {extends: web}\n", 200)},
		"extends copies more than 100000":                    {"compose.yaml": web + "    command: " + list + "\n" + numbered("  s#: {extends: {service: web}}\n", 60)},
		"compose.yaml:4,11: the files have more than 100000": {"compose.yaml": web + "    user: " + strings.Repeat("$A", 100_000)},
		"more than 512 services belong to other":             {"compose.yaml": web + numbered("  s#: {image: x, profiles: [p]}\n", 513)},
		"and each port of a range":                           {"compose.yaml": web + "    ports: [1-65535:1-65535, 1-65535:1-65535/udp]"},
		`compose.yaml:4,11: this value has too many "${"`:    {"compose.yaml": web + "    user: " + strings.Repeat("${A:-b}", 20000)},
		`.env:2,1: line 2 has too many "${"`:                 {"compose.yaml": web, ".env": "A=1\nB=" + strings.Repeat("${A:-b}", 15000)},
		"the .env files have more than 8 MiB":                {"compose.yaml": "services:\n" + numbered("  s#: {image: x, env_file: e}\n", 5), "e": strings.Repeat("#"+strings.Repeat("a", 999)+"\n", 1000)},
		"compose.yaml:2,3: documents, includes, extends, ":   {"compose.yaml": "include:\n- a\n" + strings.Repeat("- a\n", 1000), "a": web},
	} {
		_, err := projectfile.FromCompose(folder(t, all), compose.Options{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got  %.300v\nwant %s", err, want)
		}
	}
}

// The library would follow each of the 2^39 paths between these services.
func TestServicesCanDependOnAllBeforeThem(t *testing.T) {
	text := "services:\n"
	for i := 1; i <= 40; i++ {
		text += fmt.Sprintf("  s%d: {image: x, depends_on: [%s]}\n", i, numbered("s#,", i-1))
	}
	draft, err := projectfile.FromCompose(folder(t, files{"compose.yaml": text}), compose.Options{})
	must.NoError(t, err)
	equal(t, "order", strings.Join(draft.Apps, ",")+",", numbered("s#,", 40))
}

func TestLargeStackIsNotTooComplex(t *testing.T) {
	environment := numbered("KEY_#: '${VALUE_#:-x}', ", 40)
	dir := folder(t, files{"compose.yaml": "services:\n" + numbered("  s#: {image: x, environment: {"+environment+"}}\n", 30)})
	equal(t, "apps", len(load(t, dir, projectfile.Options{}).Apps), 30)
}
