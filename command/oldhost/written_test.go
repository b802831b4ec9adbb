package oldhost

import (
	"math/rand/v2"
	"slices"
	"testing"

	"waypoint/internal/filekind"
)

func TestOnlyScratchFilesAreLeftByName(t *testing.T) {
	for name, want := range map[string]bool{
		"/tmp/sess_1": true, "/run/apache2/apache2.pid": true, "/app/__pycache__/a.pyc": true, "/var/cache/man/index.db": true,
		"/tmp/shop.sqlite3": false, "/app/uploads/a.jpg": false, "/tmpdata/a": false, "/root/.config/app/key": false,
	} {
		if filekind.IsScratch(name) != want {
			t.Errorf("filekind.IsScratch(%s) is not %t", name, want)
		}
	}
}

func TestEachWrittenFileIsInOneGroup(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 9))
	for range 300 {
		files := make([]string, random.IntN(30))
		for i := range files {
			for range random.IntN(9) {
				files[i] += []string{"/a", "/a b", "/ab"}[random.IntN(3)]
			}
			files[i] += "/file"
		}
		groups := groupFiles(files)
		for _, name := range files {
			count := 0
			for dir, members := range groups {
				if filekind.IsWithin(dir, name) != slices.Contains(members, name) {
					t.Fatalf("group %s is wrong about %s: %q", dir, name, members)
				}
				if filekind.IsWithin(dir, name) {
					count++
				}
			}
			if count != 1 || len(groups) > 6 {
				t.Fatalf("%s is in %d of %d groups", name, count, len(groups))
			}
		}
	}
}
