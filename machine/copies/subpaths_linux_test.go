package copies

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/api/copiespb"
	"waypoint/internal/need"
	"waypoint/test/must"
)

func TestABoundSubpathShowsAFileButNoLinkOrPipe(t *testing.T) {
	need.Root(t)
	p, volume := paths(filepath.Join(t.TempDir(), "links")), t.TempDir()
	must.NoError(t, p.add("ID", "", volume))
	t.Cleanup(func() { must.NoError(t, p.removeExcept("ID")) })
	file, outside := filepath.Join(volume, "db"), filepath.Join(t.TempDir(), "outside")
	must.NoError(t, os.WriteFile(outside, nil, 0o600))
	shown := filepath.Join(string(p), "ID."+copiespb.SubpathID("/db"))
	for name, replace := range map[string]func() error{
		"nothing": func() error { return nil },
		"a link":  func() error { return os.Symlink(outside, file) },
		"a pipe":  func() error { return unix.Mkfifo(file, 0o600) },
	} {
		must.NoError(t, os.WriteFile(file, []byte(name), 0o600))
		must.NoError(t, p.addSubpath("ID", "/db"))
		if got, err := os.ReadFile(shown); string(got) != name {
			t.Errorf("the subpath has %q: %v", got, err)
		}
		must.NoError(t, os.Remove(file))
		must.NoError(t, replace())
		problem := p.addSubpath("ID", "/db")
		if _, err := os.Lstat(shown); err == nil || problem == nil {
			t.Errorf("%s is shown, with the problem %v", name, problem)
		}
		must.NoError(t, os.RemoveAll(file))
	}
}

func TestBindsOfSubpathsDifferFromThoseOfSnapshots(t *testing.T) {
	if !copiespb.IsBindOf("ID", copiespb.PathOfSubpath("ID", "/db")) || copiespb.IsBindOf("ID", copiespb.SnapshotPath("ID", "S")) {
		t.Error("the machine would stop the wrong containers")
	}
}
