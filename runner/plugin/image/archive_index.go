package image

import (
	"encoding/json"
	"io"
	"path"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// AllFromArchive is FromArchive for an image that may be for several platforms. Then the result is a v1.ImageIndex,
// else a v1.Image.
//
// Engines with containerd's image store save all platforms, but name only their own in manifest.json. The others are
// found through index.json, which also lists those that the engine has not pulled, and attestations.
func AllFromArchive(r io.Reader, dir string) (partial.WithRawManifest, error) {
	a, err := readArchive(r, dir)
	if err != nil {
		return nil, err
	}
	one, err := a.defaultImage()
	if err != nil {
		return nil, err
	}
	var images []mutate.IndexAddendum
	for _, manifest := range a.manifests(a.texts["index.json"], map[v1.Hash]bool{}) {
		added, err := a.platformImage(manifest)
		if err != nil {
			return nil, err
		}
		if added != nil {
			images = append(images, *added)
		}
	}
	if len(images) < 2 {
		return one, nil
	}
	return mutate.AppendManifests(mutate.IndexMediaType(empty.Index, types.DockerManifestList), images...), nil
}

func blobName(digest v1.Hash) string { return path.Join("blobs", digest.Algorithm, digest.Hex) }

// manifests returns the manifests that the archive has of an index, and of the indexes in it.
func (a *archive) manifests(text []byte, seen map[v1.Hash]bool) (all []v1.Manifest) {
	var index v1.IndexManifest
	if json.Unmarshal(text, &index) != nil {
		return nil
	}
	for _, described := range index.Manifests {
		if seen[described.Digest] || described.Annotations[attestation] != "" {
			continue
		}
		seen[described.Digest] = true
		text := a.texts[blobName(described.Digest)]
		var manifest v1.Manifest
		if described.MediaType.IsIndex() {
			all = append(all, a.manifests(text, seen)...)
		} else if json.Unmarshal(text, &manifest) == nil && manifest.Subject == nil { // else a signature
			all = append(all, manifest)
		}
	}
	return all
}

// platformImage returns the image of a manifest, nil if it is none or the archive lacks its content.
func (a *archive) platformImage(manifest v1.Manifest) (*mutate.IndexAddendum, error) {
	var config v1.ConfigFile
	if json.Unmarshal(a.texts[blobName(manifest.Config.Digest)], &config) != nil || config.OS == "" || config.OS == "unknown" {
		return nil, nil
	}
	var layers []string
	for _, l := range manifest.Layers {
		layers = append(layers, blobName(l.Digest))
	}
	made, err := a.image(blobName(manifest.Config.Digest), layers)
	if err != nil {
		return nil, err
	}
	return &mutate.IndexAddendum{Add: made, Descriptor: v1.Descriptor{Platform: config.Platform()}}, nil
}
