package daemon_test

import (
	"path/filepath"
	"strings"
	"testing"

	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/version"
)

func TestRecoverShowsWhatItDoesAndAsks(t *testing.T) {
	w := newTestEnv(t)
	w.Fails(cli.ExitFailure, "does not exist", "server", "recover", "-data-dir=n1", "-yes")
	data := filepath.Join(w.Dir, "n1")
	if _, err := cluster.Bootstrap(t.Context(), cluster.Config{DataDir: data, Name: "n1", Build: version.Build()}); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first one changes nothing
		code, stdout, stderr := w.Run("server", "recover", "-data-dir=n1")
		if code != cli.ExitUsage || !strings.Contains(stderr, "pass -auto-approve") || !strings.Contains(stdout, "2 of term 1") {
			t.Fatalf("without an answer: exit code %d\n%s%s", code, stdout, stderr)
		}
	}
	code, stdout, stderr := w.Run("server", "recover", "-data-dir=n1", "-yes", "-json")
	if code != 0 || !strings.Contains(stdout, `"entry": 2,`) || !strings.Contains(stdout, `"removed": []`) {
		t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
	}
	stdout, _ = w.Succeeds("server", "recover", "-data-dir=n1", "-yes")
	if !strings.Contains(stdout, "4 of term 2") || !strings.Contains(stdout, "waypoint server run -data-dir="+data) {
		t.Errorf("recovered again:\n%s", stdout)
	}
}
