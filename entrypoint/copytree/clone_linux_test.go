package copytree

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/test/must"
)

func TestACloneFollowsNoLinkThatReplacesADirectory(t *testing.T) {
	from, outside := t.TempDir(), t.TempDir()
	dir, link := filepath.Join(from, "dir"), filepath.Join(t.TempDir(), "link")
	must.NoError(t, os.Mkdir(dir, 0o700))
	must.NoError(t, os.Symlink(outside, link))
	const files = 10
	for i := range files {
		must.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), []byte("inside"), 0o600))
		must.NoError(t, os.WriteFile(filepath.Join(outside, fmt.Sprint(i)), []byte("outside"), 0o600))
	}
	var app sync.WaitGroup
	defer app.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	app.Go(func() {
		for ctx.Err() == nil {
			_ = unix.Renameat2(unix.AT_FDCWD, dir, unix.AT_FDCWD, link, unix.RENAME_EXCHANGE)
		}
	})
	for range 200 {
		to := t.TempDir()
		_ = copyTree(from, to, true) // It fails if it finds a link where it has just seen the directory.
		if info, err := os.Lstat(filepath.Join(to, "dir")); err != nil || !info.IsDir() {
			continue
		}
		for i := range files {
			if got, _ := os.ReadFile(filepath.Join(to, "dir", fmt.Sprint(i))); string(got) == "outside" {
				t.Fatal("the copy has a file from outside of its source")
			}
		}
	}
}
