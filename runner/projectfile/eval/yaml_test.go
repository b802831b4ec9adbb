package eval_test

import (
	"encoding/json"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

const manifest = `
kind: Deployment
spec: &spec
  replicas: 2
  names: [a, "b"]
copy: *spec
`

func TestYAMLIsReadAndWritten(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, map[string]string{"web.yaml": manifest, "two.yaml": "a: 1\n---\na: 2\n"})
	for expr, want := range map[string]string{
		`yamlencode({ zones = true ? null : ["a"] })`:                          "\"zones\": null\n",
		`yamldecode(file("web.yaml")).copy.names[1]`:                           "b",
		`yamldecode(file("web.yaml")).spec.replicas + 1`:                       "3",
		`yamlencode({ kind = "Service", ports = [80] })`:                       "\"kind\": \"Service\"\n\"ports\":\n- 80\n",
		`yamldecode(yamlencode({ text = "a: b\nno", none = null })).text`:      "a: b\nno",
		`yamlencode(merge(yamldecode(file("web.yaml")).spec, { names = [] }))`: "\"names\": []\n\"replicas\": 2\n",
	} {
		if got, err := evaluate(t, dir, expr); err != nil || got != want {
			t.Errorf("%s is %q, %v; want %q", expr, got, err, want)
		}
	}
	laughs := "a0: &a0 ha\n"
	for i := range 12 {
		n := string(rune('a' + i))
		last := string(rune('a' + i - 1))
		if i == 0 {
			last = "a0"
		}
		laughs += n + ": &" + n + " [" + strings.TrimSuffix(strings.Repeat("*"+last+",", 20), ",") + "]\n"
	}
	put(t, dir, map[string]string{"laughs.yaml": laughs, "deep.yaml": strings.Repeat("- ", 200_000), "flow.yaml": strings.Repeat("[", 200_000)})
	for expr, want := range map[string]string{
		`yamldecode("a: b: c")`:           "mapping values are not allowed",
		`yamldecode(file("two.yaml"))`:    "unexpected extra content",
		`yamldecode(file("laughs.yaml"))`: "excessive aliasing",
		`yamldecode(file("deep.yaml"))`:   "max depth",
		`yamldecode(file("flow.yaml"))`:   "max depth",
	} {
		if _, err := evaluate(t, dir, "jsonencode("+expr+")"); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %.300v\nwant %s", expr, err, want)
		}
	}
}

// indented is an expression for a value that has hundreds of megabytes of white space as YAML.
func indented(t *testing.T) string {
	t.Helper()
	const depth = 5_000
	text, err := json.Marshal(strings.Repeat("[", depth) + strings.Repeat("1,", 50_000) + "1" + strings.Repeat("]", depth))
	must.NoError(t, err)
	return "yamlencode(yamldecode(" + string(text) + "))"
}
