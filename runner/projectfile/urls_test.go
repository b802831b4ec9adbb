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
