package compose_test

import (
	"strings"
	"testing"

	"waypoint/runner/projectfile"
)

func TestMistakesAreNamedWithTheirLines(t *testing.T) {
	const head = "services:\n  web:\n    image: x\n"
	for text, want := range map[string]string{
		"    user: a\n    user: b":                           `refused compose.yaml:5,5: the key "user" is already in line 4`,
		"    <<: {user: a}\n    <<: {init: true}":            `refused compose.yaml:5,5: "<<" is already in line 4`,
		"    user: {{ name }}":                               "refused compose.yaml:4,12: a key cannot be a mapping",
		"\tuser: a":                                          "refused compose.yaml:4,1: this line is indented with a tab",
		"    ports:\n      - 80\n    \t- 81":                 "refused compose.yaml:6,1: this line is indented with a tab",
		"\u00a0\u00a0\u00a0\u00a0user: a":                    "refused compose.yaml:4,1: this line has a no-break space (U+00A0)",
		"  \u00a0 ports:\n      - 80\n    user: a":           "refused compose.yaml:4,1: this line has a no-break space",
		"    user:\u00a0a\n    init: true":                   "refused compose.yaml:4,1: this line has a no-break space",
		"    ports:\n      -\u00a080:80":                     "refused compose.yaml:5,7: this line has a no-break space",
		"    us\u200ber: a":                                  "refused compose.yaml:4,5: this line has a zero-width space (U+200B)",
		"    \ufeffuser: a":                                  "this line has a byte order mark (U+FEFF)",
		"    ports:\n      - “80:80”":                        "refused compose.yaml:5,9: this line has a curly quote (U+201C)",
		"    command: “echo a: b”":                           "refused compose.yaml:4,1: this line has a curly quote",
		"    user: \x1ba":                                    "refused compose.yaml:4,1: this line has a control character (U+001B)",
		"    command: npm\u00a0start":                        "warning compose.yaml:4,14: this line has a no-break space",
		"    environment:\n      A: “hush”":                  "warning compose.yaml:5,10: this line has a curly quote",
		"    environment:\n      - A=hush\u200b":             "warning compose.yaml:5,9: this line has a zero-width space",
		"    environment:\n      - A=‘hush’":                 "warning compose.yaml:5,9: this line has a curly quote",
		"    env_file: pasted.env":                           "warning pasted.env:2,1: this line has a curly quote",
		"    env_file: wrong.env":                            "refused wrong.env:2,1: line 2 has a zero-width space",
		"   user: a":                                         "refused compose.yaml:4,1: this is not valid YAML",
		"    ports: [80\n    user: a\n    init: true":        "in the part that begins at line 4",
		"    user: *none":                                    "refused compose.yaml:4,1: this is not valid YAML: unknown anchor",
		"    ports:\n      - 80:80\n      - 81:8o":           "refused compose.yaml:6,9: invalid containerPort",
		"    mem_limit: much":                                "refused compose.yaml:4,5:",
		"    stop_grace_period: long":                        "refused compose.yaml:4,5:",
		"    volumes:\n      - /a\n      - data:/data":       "refused compose.yaml:6,9: service \"web\" refers to undefined volume data: declare it",
		"    depends_on:\n      - db":                        `refused compose.yaml:5,9: service "web" depends on undefined service "db"`,
		"    depends_on: [a]\n  a: {image: x, links: [web]}": "depends on itself: remove one step of web -> a -> web",
	} {
		dir := folder(t, files{"compose.yaml": head + text, "pasted.env": "A=1\nB=“hush”", "wrong.env": "A=1\n\u200bB=hush"})
		if got := said(t, dir, projectfile.Options{}); !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%q\ngot  %s\nwant %s", text, got, want)
		}
	}
}

func TestProseIsNoMistake(t *testing.T) {
	dir := folder(t, files{".env": "A=it’s 5\u00a0€", "compose.yaml": "\ufeff# “a”\u00a0comment\nservices:\n  web:\n    image: x\n" +
		"    environment: [A, B=Zoë’s “blog” 👩\u200d💻 here]\n    command: |\n      echo “a”\n      \techo b\n"})
	if got := said(t, dir, projectfile.Options{}); strings.Contains(got, "this line") || strings.Contains(got, "refused") {
		t.Error(got)
	}
}
