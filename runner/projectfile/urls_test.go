package projectfile

import (
	"slices"
	"strings"
	"testing"

	"waypoint/test/must"
)

const withURLs = `
project = "p"
variable "url"   { url_of = "x" }
variable "host"  { host_of = "x" }
variable "given" { url_of = "x" }
app "x" {
  config {
    env = { ALL = "${var.url} ${var.host} ${var.given}" }
  }
}
`

func TestVariablesHaveTheURLsOfApps(t *testing.T) {
	given := map[string]string{"given": "typed"}
	project, err := LoadProject(write(t, withURLs), Options{Provider: &echoProvider{}, Given: given})
	must.NoError(t, err)
	if got := project.App("x").Env["ALL"]; got != "https://x.apps.test:8443 x.apps.test typed" {
		t.Errorf("the values are %s", got)
	}
	project, err = LoadProject(write(t, withURLs), Options{Given: given})
	must.NoError(t, err)
	if !slices.Equal(project.Deferred, []string{"url", "host"}) {
		t.Errorf("without a job, the deferred variables are %q", project.Deferred)
	}
	_, err = LoadProject(write(t, withURLs+`variable "other" { url_of = "y" }`), Options{})
	if err == nil || !strings.Contains(err.Error(), `the file has no app "y"`) {
		t.Errorf("got %v for an unknown app", err)
	}
}

func TestMistakesAboutExtraPorts(t *testing.T) {
	for block, want := range map[string]string{
		"port = 80":                         `the "extra_ports" of app "x" lack 81`,
		"extra_ports = [81]":                `set "port"`,
		"port = 80\nextra_ports = [81, 81]": "name it only once",
		"port = 80\nextra_ports = [81, 0]":  "0 is not a port",
		"port = 80\nextra_ports = [65617]":  "65535",
	} {
		text := "project = \"p\"\nvariable \"v\" { url_of = \"x:81\" }\napp \"x\" {\nurl {\n" + block + "\n}\n}"
		if _, err := LoadProject(write(t, text), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", block, err, want)
		}
	}
}
