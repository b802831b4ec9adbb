package image

import (
	"bytes"
	"os"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/test/must"
)

// An archive is rejected, or it has an image whose layers are those of its configuration.
func FuzzArchive(f *testing.F) {
	for _, files := range []map[string]string{olderEngine(), containerdEngine(f), {"manifest.json": "->manifest.json"}, {"manifest.json": "[{}]"}} {
		seed, err := os.ReadFile(writeArchive(f, f.TempDir(), files))
		must.NoError(f, err)
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		found, err := AllFromArchive(bytes.NewReader(content), t.TempDir())
		made, ok := found.(v1.Image)
		if err != nil || !ok {
			return
		}
		config, err := made.ConfigFile()
		must.NoError(t, err)
		manifest, err := made.Manifest()
		must.NoError(t, err)
		if len(config.RootFS.DiffIDs) != len(manifest.Layers) {
			t.Errorf("%d layers in the configuration, %d in the manifest", len(config.RootFS.DiffIDs), len(manifest.Layers))
		}
	})
}
