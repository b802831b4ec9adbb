package dockerd

import (
	"os"
	"path/filepath"
	"testing"

	"waypoint/test/must"
)

func TestOnlyTheControlGroupsOfOneEngineAreRemoved(t *testing.T) {
	root := t.TempDir()
	stays := map[string]bool{"ours/app": false, "pids/ours/app/child": false, "cpu/ours": false, "pids/other/app": true, "other": true}
	for group := range stays {
		must.NoError(t, os.MkdirAll(filepath.Join(root, group), 0o700))
	}
	removeCgroups(root, "ours")
	stays["ours"] = false
	stays["pids/ours"] = false
	for group, want := range stays {
		if _, err := os.Stat(filepath.Join(root, group)); (err == nil) != want {
			t.Errorf("the group %s should stay: %t, but the error is %v", group, want, err)
		}
	}
}
