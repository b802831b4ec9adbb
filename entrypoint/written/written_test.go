package written

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"waypoint/test/must"
)

func TestOnlyWritableVolumesAreSearched(t *testing.T) {
	const table = `1 0 0:1 / / rw,relatime - overlay overlay rw
2 1 0:2 / /proc rw - proc proc rw
3 1 8:0 /volumes/a /my\040data rw,noatime shared:1 - btrfs /dev/sda rw
4 1 8:1 /films /media ro - ext4 /dev/sdb rw
5 1 0:3 / /cache rw - tmpfs tmpfs rw
6 1 0:4 /volumes/b /runtime rw - tmpfs tmpfs rw
`
	if got := volumes(table); !slices.Equal(got, []string{"/my data", "/runtime"}) {
		t.Errorf("got %q", got)
	}
}

func TestOnlyRecentChangesOfDataCount(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		file     string
		modified time.Time
		want     bool
	}{
		{"db/base/1", now, true},
		{"db/base/1", now.Add(-2 * time.Minute), false},
		{"db/base/1", now.Add(time.Hour), false},
		{"db/error.log", now, false},
		{"logs/today.txt", now, false},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, c.file)
		must.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must.NoError(t, os.WriteFile(file, nil, 0o600))
		must.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			return os.Chtimes(path, now, now.Add(-time.Hour))
		}))
		must.NoError(t, os.Chtimes(file, now, c.modified))
		if got := hasChanged(t.Context(), []string{dir}, now.Add(-time.Minute)); got != c.want {
			t.Errorf("%s, modified %s from now: got %t", c.file, c.modified.Sub(now), got)
		}
	}
}
