package copytree

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"waypoint/test/must"
)

func TestACloneOutlastsAnAppThatWrites(t *testing.T) {
	from := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(from, "still"), []byte("kept"), 0o600))
	var app sync.WaitGroup
	defer app.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	app.Go(func() {
		dir := filepath.Join(from, "busy")
		for ctx.Err() == nil {
			_ = os.Mkdir(dir, 0o700)
			_ = os.WriteFile(filepath.Join(dir, "journal"), make([]byte, blockSize), 0o600)
			_ = os.Truncate(filepath.Join(dir, "journal"), 1)
			_ = os.RemoveAll(dir)
		}
	})
	for range 200 {
		to := t.TempDir()
		must.NoError(t, copyTree(from, to, true))
		if got, err := os.ReadFile(filepath.Join(to, "still")); string(got) != "kept" {
			t.Fatalf("the file that did not change has %q (%v)", got, err)
		}
	}
}
