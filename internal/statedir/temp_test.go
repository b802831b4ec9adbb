package statedir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

func TestOnlyDirectoriesOfKilledProcessesAreRemoved(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	old := time.Now().Add(-time.Hour)
	used, err := NewTemp("used")
	must.NoError(t, err)
	abandoned, err := NewTemp("left")
	must.NoError(t, err)
	must.NoError(t, abandoned.lock.Close())
	must.NoError(t, os.Chtimes(used.Path, old, old))
	must.NoError(t, os.Chtimes(abandoned.Path, old, old))
	next, err := NewTemp("next")
	must.NoError(t, err)
	must.NoError(t, next.Remove())
	entries, err := os.ReadDir(filepath.Join(os.Getenv("XDG_STATE_HOME"), "waypoint", "tmp"))
	if err != nil || len(entries) != 1 || entries[0].Name() != filepath.Base(used.Path) {
		t.Errorf("left are %v, %v", entries, err)
	}
	must.NoError(t, used.Remove())
}

func TestUserWithoutStateDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("XDG_STATE_HOME", os.DevNull)
	t.Setenv("TMPDIR", dir)
	made, err := NewTemp("job")
	must.NoError(t, err)
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("%s is not in TMPDIR", made.Path)
	}
	must.NoError(t, made.Remove())
	t.Setenv("TMPDIR", os.DevNull)
	if _, err := NewTemp("job"); err == nil || !strings.Contains(err.Error(), "set XDG_STATE_HOME") {
		t.Errorf("error is %v", err)
	}
}
