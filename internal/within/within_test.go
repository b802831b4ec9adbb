package within_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"waypoint/internal/within"
	"waypoint/test/must"
)

func TestAPathIsWithinIfItsFileIs(t *testing.T) {
	top := filepath.Join(t.TempDir(), "1", "2", "3", "4", "5", "6")
	for dir, text := range map[string]string{"a": "in", "a/a": "in", "ab": "out", ".": "out"} {
		must.NoError(t, os.MkdirAll(filepath.Join(top, dir), 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(top, dir, "file"), []byte(text), 0o600))
	}
	for link, target := range map[string]string{"a/up": "..", "a/self": ".", "a/a/far": top, "root": "a", "a/lost": "../new"} {
		must.NoError(t, os.Symlink(target, filepath.Join(top, link)))
	}
	root := filepath.Join(top, "root")
	steps := []string{"a", "ab", "..", "up", "self", "far", "root"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		path := root
		for range random.IntN(6) {
			path += "/" + steps[random.IntN(len(steps))]
		}
		path += "/file"
		text, err := os.ReadFile(filepath.Clean(path))
		if err == nil && within.Dir(root, path) != (string(text) == "in") {
			t.Fatalf("%s is %s", path, text)
		}
	}
	for path, want := range map[string]bool{"": true, "new/file": true, "up/new": false, "lost": false, "lost/file": false} {
		if got := within.Dir(root, filepath.Join(root, path)); got != want {
			t.Errorf("%q: got %t", path, got)
		}
	}
}

func TestAPathThatDependsOnTheProcessIsNotWithin(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	must.NoError(t, os.Symlink("/", "top"))
	must.NoError(t, os.Symlink("top/dev/../proc/self/cwd", "here"))
	for _, path := range []string{"/proc/self/cwd", root + "/here", root + "/here/new"} {
		if within.Dir(root, path) {
			t.Errorf("%s is within", path)
		}
	}
}
