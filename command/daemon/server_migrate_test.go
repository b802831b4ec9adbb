package daemon_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/test/must"
	"waypoint/version"
)

func TestMigrateLogOfStoppedNode(t *testing.T) {
	w := newTestEnv(t)
	data := filepath.Join(w.Dir, "n1")
	if _, err := cluster.Bootstrap(t.Context(), cluster.Config{DataDir: data, Name: "n1", Build: version.Build()}); err != nil {
		t.Fatal(err)
	}
	w.Prints("Migrated the log of "+data+" from wal to bolt (entries: 2).\n", "server", "migrate-log", "-data-dir=n1", "-to=bolt")
	w.Prints(data+" already stores its log in bolt.\n", "server", "migrate-log", "-data-dir=n1", "-to=bolt")
	stdout, stderr := w.Succeeds("server", "migrate-log", "-data-dir=n1", "-to=wal", "-json")
	var got map[string]any
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || got["from"] != "bolt" || got["to"] != "wal" || got["entries"] != 2.0 || got["moved"] != true {
		t.Errorf("with -json (%v): %s%s", err, stdout, stderr)
	}
}

func TestMigrateLogRejectsRunningNode(t *testing.T) {
	w := newTestEnv(t)
	data := filepath.Join(w.Dir, "n1")
	w.Fails(cli.ExitFailure, "does not exist", "server", "migrate-log", "-data-dir=n1", "-to=bolt")
	if _, err := cluster.Bootstrap(t.Context(), cluster.Config{DataDir: data, Name: "n1", Build: version.Build()}); err != nil {
		t.Fatal(err)
	}
	lock, err := os.Open(filepath.Join(data, "lock")) // as a node that runs holds it
	must.NoError(t, err)
	must.NoError(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	w.Fails(cli.ExitFailure, "stop the node first", "server", "migrate-log", "-data-dir=n1", "-to=bolt")
	must.NoError(t, lock.Close())
	if code, _, stderr := w.Run("server", "migrate-log", "-data-dir=n1", "-to=bolt"); code != 0 {
		t.Errorf("of the stopped node: %s", stderr)
	}
}
