package copies

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/test/must"
)

func TestASubpathNeverLeadsOutOfItsVolume(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	mountsOf := func(m *machine) []string {
		found, _ := filepath.Glob(m.config.Links + "-subpaths/*")
		return found
	}
	t.Cleanup(func() {
		for _, m := range c.machines {
			for _, dir := range mountsOf(m) {
				must.NoError(t, unix.Unmount(dir, unix.MNT_DETACH))
			}
		}
	})
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	a, b := c.machine("a"), c.machine("b")
	shownOn := func(m *machine) string { return m.path("") + "." + copiespb.SubpathID("db/wal") }
	awaitProblem := func(want string) {
		t.Helper()
		c.await("the report about the subpath", func(v *copiespb.Volume) bool {
			all := v.Holder("a").GetHolding().GetSubpaths()
			if len(all) != 2 || all[0].GetProblem() == "" {
				return false
			}
			return all[1].GetProblem() == want || (want != "" && strings.Contains(all[1].GetProblem(), want))
		})
		if _, err := os.Stat(shownOn(a)); (err == nil) != (want == "") {
			t.Fatalf("with the problem %q, the subpath has the error %v", want, err)
		}
	}
	recreate := func(file string) {
		must.NoError(t, os.RemoveAll(a.path("db")))
		must.NoError(t, os.MkdirAll(a.path("db/wal"), 0o700))
		c.post("db/wal/" + file)
	}
	c.do(func(handover.World) { c.volume.Subpaths = []string{"..", "db/wal"} })
	awaitProblem("no such file")

	outside := t.TempDir()
	must.NoError(t, os.Mkdir(filepath.Join(outside, "wal"), 0o700))
	for _, name := range []string{"db", "db/wal"} {
		recreate("first")
		awaitProblem("")
		wantFiles(t, shownOn(a), "first")

		a.off() // The engine also starts containers while nobody looks at the volume.
		must.NoError(t, os.Rename(a.path(name), a.path(name+".moved")))
		must.NoError(t, os.Symlink(outside, a.path(name)))
		wantFiles(t, shownOn(a), "first")
		a.on()
		awaitProblem("symbolic link")
		c.awaitWriter("a", "b", "c")
	}

	recreate("second")
	awaitProblem("")
	recreate("restored")
	c.snapshot("RESTORED")
	wantFiles(t, shownOn(a), "restored")

	c.moveWhenReady("b") // The copies may still be catching up after the restarts.
	c.awaitWriter("b", "a", "c")
	wantFiles(t, shownOn(b), "restored")
	if _, err := os.Lstat(shownOn(a)); err == nil || len(mountsOf(a)) > 0 {
		t.Errorf("the former writer still shows the subpath: %q", mountsOf(a))
	}
}
