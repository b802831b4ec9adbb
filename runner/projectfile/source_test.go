package projectfile

import (
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

func TestRunnerBlockNamesTheRepository(t *testing.T) {
	for name, c := range map[string]struct {
		block string
		want  *Source
	}{
		"none": {"", nil},
		"disabled": {`runner {
  enabled = false
  data_source "git" {
    url = "u"
  }
}`, nil},
		"without repository": {"runner {\n  enabled = true\n  profile = \"x\"\n}", nil},
		"all": {`runner {
  enabled = true
  data_source "git" {
    url                         = "https://example.com/${project.name}.git"
    ref                         = workspace.name
    path                        = "a/b/"
    username                    = "me"
    password                    = var.token
    recurse_submodules          = 1
    ignore_changes_outside_path = true
  }
  poll {
    enabled  = true
    interval = "2m"
  }
}`, &Source{URL: "https://example.com/p.git", Ref: "staging", Path: "a/b/", Username: "me", Password: "t", Submodules: true, OnlyPath: true, Poll: 2 * time.Minute}},
		"SSH": {`runner {
  data_source "git" {
    url = "git@example.com:a/b"
    ssh {
      private_key_pem = "key"
      password        = "phrase"
    }
    recurse_submodules = false
  }
  poll {
    enabled = true
  }
}`, &Source{URL: "git@example.com:a/b", Key: "key", Passphrase: "phrase", Poll: 30 * time.Second}},
		"with a variable that only the cluster has": {`runner {
  data_source "git" {
    url      = "u"
    password = "x${var.stored}"
  }
}`, &Source{URL: "u"}},
		"not polled": {"runner {\n  data_source \"git\" {\n    url = \"u\"\n  }\n  poll {\n    interval = \"24h\"\n  }\n}", &Source{URL: "u"}},
	} {
		t.Run(name, func(t *testing.T) {
			path := write(t, "project = \"p\"\nvariable \"token\" {\n  default = \"t\"\n}\nvariable \"stored\" {}\n"+c.block+"\n")
			got, err := LoadSource(path, Options{Workspace: "staging"})
			must.NoError(t, err)
			if (got == nil) != (c.want == nil) || got != nil && *got != *c.want {
				t.Errorf("%+v, want %+v", got, c.want)
			}
		})
	}
}

func TestMistakesInTheRunnerBlock(t *testing.T) {
	for block, want := range map[string]string{
		"runner {\n  data_source \"local\" {\n    url = \"u\"\n  }\n}":    `only kind of data_source is "git"`,
		"runner {\n  data_source \"git\" {}\n}":                           `"url" is required`,
		"runner {\n  data_source \"git\" {\n    url = var.stored\n  }\n}": `"url" is required`,
		"runner {}\nrunner {}":                                            "already has a runner block",
		"runner {\n  data_source \"git\" {\n    url = \"u\"\n  }\n  poll {\n    enabled = true\n    interval = \"x\"\n  }\n}": "must be a duration",
		"runner {\n  data_source \"git\" {\n    url = \"u\"\n    recurse_submodules = \"x\"\n  }\n}":                          "true or false",
	} {
		if _, err := LoadSource(write(t, "project = \"p\"\nvariable \"stored\" {}\n"+block+"\n"), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n%v, want %s", block, err, want)
		}
	}
}
