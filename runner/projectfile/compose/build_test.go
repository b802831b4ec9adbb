package compose_test

import (
	"regexp"
	"strings"
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

func TestPullPolicies(t *testing.T) {
	for service, want := range map[string]struct{ up, init string }{
		"image: web": {},
		"image: web, pull_policy: if_not_present":     {"missing", "missing"},
		"image: web, pull_policy: build":              {"never", "never"},
		"image: web, pull_policy: refresh":            {"always", "always"},
		"image: web, pull_policy: every_1d12h":        {"every_1d12h", "every_1d12h"},
		"image: web, pull_policy: '${POLICY:-daily}'": {"daily", "daily"},
		"image: web, volumes: [/data]":                {"", "missing"},
		"image: web, volumes: ['./html:/html:ro']":    {},
		"image: mariadb":                              {"", "missing"},
		"image: mariadb, pull_policy: always":         {"always", "always"},
	} {
		dir := folder(t, files{"compose.yaml": "services: { app: { " + service + " } }"})
		for isInit, want := range map[bool]string{false: want.up, true: want.init} {
			draft, err := projectfile.FromCompose(dir, compose.Options{GuardsUpdates: isInit})
			must.NoError(t, err)
			got := ""
			if match := regexp.MustCompile(`pull_policy += "(.*)"`).FindSubmatch(draft.Text); match != nil {
				got = string(match[1])
			}
			if got != want {
				t.Errorf("%s, for init: %t: the policy is %q, want %q", service, isInit, got, want)
			}
		}
	}
}

func TestANewProjectWithDataIsAtomicOrIsOfferedThat(t *testing.T) {
	for text, want := range map[string]string{
		"services: { app: { image: web }, db: { image: mariadb } }":               `atomic = "auto"`,
		"services: { app: { build: . }, db: { image: mariadb } }":                 `# atomic = "auto"`,
		"services: { app: { image: web } }":                                       "",
		"{ services: { db: { image: mariadb } }, x-waypoint: { atomic: false } }": "atomic = false",
	} {
		dir := folder(t, files{"compose.yaml": text, "Dockerfile": "FROM web"})
		draft, err := projectfile.FromCompose(dir, compose.Options{GuardsUpdates: true})
		must.NoError(t, err)
		line := regexp.MustCompile(`(?m)^(# )?atomic .*$`).Find(draft.Text)
		if got := strings.Join(strings.Fields(string(line)), " "); got != want {
			t.Errorf("%s gets %q, want %q", text, got, want)
		}
	}
}
