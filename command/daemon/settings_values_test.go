package daemon

import (
	"strings"
	"testing"
	"time"

	"waypoint/test/clitest"
	"waypoint/test/saved"
)

func TestSettingsAsEditorsSaveThem(t *testing.T) {
	w := clitest.New(t, nil)
	for form, raw := range saved.Readable("state_limit = \"2GB\"\narchive_every = \"1d\"\n") {
		s := newServerSettings()
		if err := s.readFiles(w.Env, []string{w.WriteFile("server.hcl", raw)}); err != nil || s.node.StateLimit != 2048 || s.node.Archives.Every != 24*time.Hour {
			t.Errorf("%s: %v, %v, %v", form, s.node.StateLimit, s.node.Archives.Every, err)
		}
	}
}

func TestFlagsTakeUnits(t *testing.T) {
	for arg, want := range map[string]string{
		"archive-every=30d": "720h0m0s", "state-limit=512MB": "512", "state-limit=1.5GiB": "1536", "audit-log-size=7": "7", "archive-keep=010": "10",
	} {
		s := newServerSettings()
		_, err := s.Parse([]string{"-" + arg}, false)
		name, _, _ := strings.Cut(arg, "=")
		if got := s.FlagSet.Lookup(name).Value.String(); err != nil || got != want {
			t.Errorf("-%s: %s, %v", arg, got, err)
		}
	}
}
