package local

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestCopyOfHomeHasNeitherCopiesNorTokens(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_STATE_HOME", "")
	for _, dir := range []string{".config/waypoint/contexts", ".local/state/waypoint/earlier", "waypoint"} {
		must.NoError(t, os.MkdirAll(filepath.Join(home, dir), 0o700))
	}
	must.NoError(t, os.Symlink("waypoint", filepath.Join(home, "link")))
	to := filepath.Join(home, "elsewhere", "copy")
	must.NoError(t, CopyArtifact(home, to))
	var names []string
	must.NoError(t, fs.WalkDir(os.DirFS(to), ".", func(name string, _ fs.DirEntry, err error) error {
		names = append(names, name)
		return err
	}))
	if got, want := strings.Join(names, " "), ". .config .local .local/state elsewhere link waypoint"; got != want {
		t.Errorf("copied %s, want %s", got, want)
	}
}
