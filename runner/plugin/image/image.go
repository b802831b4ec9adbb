package image

import (
	"bytes"
	"encoding/json"
	"fmt"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// assembled is an image made of its parts. The library's own type for changed images drops
// the fields of the configuration that the library does not know.
type assembled struct {
	config, manifest []byte
	mediaType        types.MediaType
	layers           []v1.Layer
}

var _ v1.Image = (*assembled)(nil)

// assemble makes an image from its parts. The manifest may already describe some layers at the beginning of the list.
// assemble adds the remaining layers and the configuration to a copy of it.
func assemble(manifest *v1.Manifest, config []byte, layers []v1.Layer) (v1.Image, error) {
	manifest = manifest.DeepCopy()
	digest, size, err := v1.SHA256(bytes.NewReader(config))
	if err != nil {
		return nil, err
	}
	manifest.Config.Digest = digest
	manifest.Config.Size = size
	manifest.Config.Data = nil
	for _, l := range layers[len(manifest.Layers):] {
		described, err := partial.Descriptor(l)
		if err != nil {
			return nil, err
		}
		if described.MediaType == types.DockerLayer && manifest.MediaType == types.OCIManifestSchema1 {
			described.MediaType = types.OCILayer // Some registries reject a mixture of OCI's and Docker's types.
		}
		manifest.Layers = append(manifest.Layers, *described)
	}
	encoded, err := json.Marshal(manifest)
	if err != nil {
		return nil, err
	}
	return &assembled{config: config, manifest: encoded, mediaType: manifest.MediaType, layers: layers}, nil
}

func newManifest() *v1.Manifest {
	return &v1.Manifest{
		SchemaVersion: 2,
		MediaType:     types.DockerManifestSchema2,
		Config:        v1.Descriptor{MediaType: types.DockerConfigJSON},
	}
}

func (i *assembled) Layers() ([]v1.Layer, error)         { return i.layers, nil }
func (i *assembled) MediaType() (types.MediaType, error) { return i.mediaType, nil }
func (i *assembled) RawConfigFile() ([]byte, error)      { return i.config, nil }
func (i *assembled) RawManifest() ([]byte, error)        { return i.manifest, nil }
func (i *assembled) Size() (int64, error)                { return partial.Size(i) }
func (i *assembled) Digest() (v1.Hash, error)            { return partial.Digest(i) }
func (i *assembled) Manifest() (*v1.Manifest, error)     { return partial.Manifest(i) }
func (i *assembled) ConfigName() (v1.Hash, error)        { return partial.ConfigName(i) }
func (i *assembled) ConfigFile() (*v1.ConfigFile, error) { return partial.ConfigFile(i) }

// LayerByDigest implements v1.Image. It also finds the configuration.
func (i *assembled) LayerByDigest(h v1.Hash) (v1.Layer, error) {
	if name, err := i.ConfigName(); err == nil && name == h {
		return partial.ConfigLayer(i)
	}
	return i.find(h, v1.Layer.Digest)
}

// LayerByDiffID implements v1.Image.
func (i *assembled) LayerByDiffID(h v1.Hash) (v1.Layer, error) { return i.find(h, v1.Layer.DiffID) }

func (i *assembled) find(h v1.Hash, by func(v1.Layer) (v1.Hash, error)) (v1.Layer, error) {
	for _, l := range i.layers {
		if found, err := by(l); err != nil || found == h {
			return l, err
		}
	}
	return nil, fmt.Errorf("the image has no layer %s", h)
}
