package projectfile

import (
	"slices"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

func TestOutlineNeedsNoValues(t *testing.T) {
	path := write(t, `
project = "shop"
variable "tag" {}
variable "copies" { default = 2 }
app "web" {
  deploy {
    use "local" { command = [var.tag, var.unknown] }
  }
}
app "worker" {}
`)
	got, err := LoadOutline(path, "")
	must.NoError(t, err)
	if got.Name != "shop" || got.Path != path || !slices.Equal(got.Apps, []string{"web", "worker"}) {
		t.Errorf("got %+v", got)
	}
	if !got.Has("web") || got.Has("other") {
		t.Error("Has is wrong")
	}
}

func TestOutlineErrorsHavePosition(t *testing.T) {
	for text, want := range map[string]string{
		"project = \"a b\"":                           "waypoint.hcl:1,11: Invalid name",
		"app \"web\" {}":                              "Missing required argument",
		"project = \"a\"\napp \"-\" {}":               "waypoint.hcl:2,5: Invalid name",
		"project = \"a\"\napp \"x\" {}\napp \"x\" {}": "waypoint.hcl:3,5: Duplicate app",
		"project = \"a\"\nnonsense = 1":               "waypoint.hcl:2,1: Unsupported argument",
		"project = ":                                  "waypoint.hcl:1,11: Missing expression",
	} {
		_, err := LoadOutline(write(t, text), "")
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	if _, err := LoadOutline("/nowhere/waypoint.hcl", ""); !errs.Is(err, errs.NotFound) {
		t.Errorf("no file: %v", err)
	}
}
