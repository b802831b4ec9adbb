package image

import (
	"bufio"
	"fmt"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// Copy returns the image with its layers in new files in dir, which must exist as long as the copy
// is used. Layers that the image known has are taken from there and not read again. Known may be nil.
func Copy(from v1.Image, dir string, known v1.Image) (v1.Image, error) {
	config, err := from.ConfigFile()
	if err != nil {
		return nil, err
	}
	raw, err := from.RawConfigFile()
	if err != nil {
		return nil, err
	}
	layers, err := from.Layers()
	if err != nil {
		return nil, err
	}
	if ids := config.RootFS.DiffIDs; len(ids) != len(layers) {
		return nil, fmt.Errorf("the image has %d layers, but its configuration %d", len(layers), len(ids))
	}
	copies := make([]v1.Layer, len(layers))
	for i, l := range layers {
		if copies[i], err = copyLayer(l, filepath.Join(dir, fmt.Sprintf("copy%d", i)), known); err != nil {
			return nil, err
		}
		if stored, ok := copies[i].(*layer); ok && stored.diffID == (v1.Hash{}) {
			stored.diffID = config.RootFS.DiffIDs[i]
		}
	}
	return assemble(newManifest(), raw, copies)
}

func copyLayer(l v1.Layer, path string, known v1.Image) (v1.Layer, error) {
	digest, err := l.Digest()
	if err != nil {
		return nil, err
	}
	if known != nil {
		if have, err := known.LayerByDigest(digest); err == nil {
			return have, nil
		}
	}
	content, err := l.Compressed()
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return storeLayer(path, bufio.NewReader(content))
}
