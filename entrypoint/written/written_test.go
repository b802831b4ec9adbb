package written

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"waypoint/test/must"
)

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
