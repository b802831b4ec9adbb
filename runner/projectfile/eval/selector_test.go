package eval_test

import (
	"strings"
	"testing"

	"waypoint/errs"
)

func TestSelectors(t *testing.T) {
	dir := t.TempDir()
	for selector, want := range map[string]string{
		`env == production`:                     "true",
		`env != production`:                     "false",
		`env == "production"`:                   "true",
		`env==production`:                       "true",
		`waypoint/workspace == default`:         "true",
		`"/waypoint~1workspace" == default`:     "true",
		`team == web or env == production`:      "true",
		`team == web and env == production`:     "false",
		`not team == web and env == production`: "true",
		`not (team == api or env == staging)`:   "false",
		`env == x or team == api and env == x`:  "false",
		`team is empty`:                         "false",
		`owner is empty`:                        "true",
		`team is not empty`:                     "true",
		`owner == ann`:                          "false",
		`env contains prod`:                     "true",
		`prod in env`:                           "true",
		`prod not in env`:                       "false",
		`env matches ^prod.*n$`:                 "true",
		`env not matches "^(a|b)"`:              "true",
	} {
		expr := "selectormatch(merge(labels, { env = \"production\", team = \"api\" }), \"" + strings.ReplaceAll(selector, `"`, `\"`) + "\")"
		if got, err := evaluate(t, dir, expr); err != nil || got != want {
			t.Errorf("%s is %s, %v; want %s", selector, got, err, want)
		}
	}
	for selector, want := range map[string]string{
		"":                                 "a name or a value is missing",
		"env":                              `after env comes an operator such as "=="`,
		"env = production":                 `after env comes an operator such as "=="`,
		"env ==":                           "a name or a value is missing",
		"env == a b":                       "b is not expected",
		"(env == a":                        "a closing parenthesis is missing",
		"env is a":                         `comes "empty"`,
		"env matches [":                    "missing closing ]",
		strings.Repeat("not ", 2000) + "a": "longer than 4 KiB",
	} {
		if _, err := evaluate(t, dir, `selectormatch({ env = "a" }, "`+selector+`")`); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v\nwant %s", selector, err, want)
		}
	}
}

func TestSelectorsSelectValues(t *testing.T) {
	const options = `{ "env == production" = 3, "env == staging" = 2, "env is not empty" = 1 }`
	for env, want := range map[string]string{"production": "3", "staging": "2", "test": "1", "": "0"} {
		if got, err := evaluate(t, t.TempDir(), `selectorlookup({ env = "`+env+`" }, `+options+`, 0)`); err != nil || got != want {
			t.Errorf("in %q it is %s, %v; want %s", env, got, err, want)
		}
	}
}
