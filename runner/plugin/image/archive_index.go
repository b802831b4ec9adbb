package image

import (
	"encoding/json"
	"io"
	"path"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// AllFromArchive is like FromArchive, for an image that may be for several platforms. The result is a v1.ImageIndex if
// the archive has several platforms, and a v1.Image otherwise.
//
// Engines with containerd's image store save all platforms, but name only their own in manifest.json. The others are
// found through index.json, which also lists attestations and the platforms that the engine has not pulled.
func AllFromArchive(r io.Reader, dir string) (partial.WithRawManifest, error) {
	a, err := readArchive(r, dir)
	if err != nil {
		return nil, err
	}
	single, err := a.defaultImage()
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
		return single, nil
	}
	return mutate.AppendManifests(mutate.IndexMediaType(empty.Index, types.DockerManifestList), images...), nil
}

// sources returns the repositories that containerd has noted in index.json.
func (a *archive) sources() (repositories []string) {
	var index v1.IndexManifest
	if json.Unmarshal(a.texts["index.json"], &index) != nil {
		return nil
	}
	for _, described := range index.Manifests {
		for key, value := range described.Annotations {
			if strings.HasPrefix(key, "containerd.io/distribution.source.") {
				repositories = append(repositories, strings.Split(value, ",")...)
			}
		}
	}
	return repositories
}

func blobName(digest v1.Hash) string { return path.Join("blobs", digest.Algorithm, digest.Hex) }

// manifests returns the manifests of images that an index lists, directly or through other indexes. It skips those that
// the archive lacks, as well as attestations and signatures. Only a signature's manifest has a subject.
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
		} else if json.Unmarshal(text, &manifest) == nil && manifest.Subject == nil {
			all = append(all, manifest)
		}
	}
	return all
}

// platformImage returns the image of a manifest. It returns nil if the manifest describes something other than an
// image, or if the archive lacks the image's configuration.
func (a *archive) platformImage(manifest v1.Manifest) (*mutate.IndexAddendum, error) {
	var config v1.ConfigFile
	err := json.Unmarshal(a.texts[blobName(manifest.Config.Digest)], &config)
	if err != nil || config.OS == "" || config.OS == "unknown" {
		return nil, nil
	}
	var layers []string
	for _, l := range manifest.Layers {
		layers = append(layers, blobName(l.Digest))
	}
	image, err := a.image(blobName(manifest.Config.Digest), layers)
	if err != nil {
		return nil, err
	}
	return &mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}}, nil
}
