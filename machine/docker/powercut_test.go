package docker

import (
	"io/fs"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/hashicorp/go-hclog"

	"waypoint/test/must"
)

func TestOnlyVolumesWithDamagedOptionsAndNoFilesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"volumes/metadata.db":         {},
		"volumes/plain/_data":         {Mode: fs.ModeDir},
		"volumes/whole/_data":         {Mode: fs.ModeDir},
		"volumes/whole/opts.json":     {Data: []byte(`{"MountType":"none"}`)},
		"volumes/empty/_data":         {Mode: fs.ModeDir},
		"volumes/empty/opts.json":     {},
		"volumes/zeros/opts.json":     {Data: make([]byte, 20)},
		"volumes/filled/_data/orders": {},
		"volumes/filled/opts.json":    {},
	}))
	removeTornVolumes(dir, hclog.NewNullLogger())
	left, err := fs.Glob(os.DirFS(dir+"/volumes"), "*")
	must.NoError(t, err)
	if want := []string{"filled", "metadata.db", "plain", "whole"}; !slices.Equal(left, want) {
		t.Errorf("left are %v, want %v", left, want)
	}
	// Without this file, Docker would start, and take the volume for a plain one.
	_, err = os.Stat(dir + "/volumes/filled/opts.json")
	must.NoError(t, err)
}
