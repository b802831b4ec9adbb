package pack

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"path"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"waypoint/errs"
)

// The creator finds each image in an OCI layout whose path is made of the image's name.
const (
	layoutDir      = "/layout"
	newImage       = "waypoint.invalid/new:latest"
	newLayout      = layoutDir + "/waypoint.invalid/new/latest"
	previousImage  = "waypoint.invalid/previous:latest"
	previousLayout = layoutDir + "/waypoint.invalid/previous/latest"
)

// runImage is the base of the new image.
type runImage struct {
	*engineImage
	layout string // the path of the image's OCI layout in the creator's container
	config v1.ConfigFile
}

// runImage provides the run image with the name chosen. If that is empty, it provides the builder's run image.
func (e *engine) runImage(ctx context.Context, chosen string, builder *builderImage) (*runImage, error) {
	names := []string{chosen}
	if chosen == "" {
		names = builder.runImages()
	}
	if len(names) == 0 {
		return nil, errs.New(errs.Invalid, `use "pack": builder %s names no run image: set run_image`, builder.name)
	}
	var failures []error
	for _, candidate := range names {
		found, err := e.provide(ctx, candidate, builder.engineImage)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		if found.Architecture != builder.Architecture {
			return nil, errs.New(errs.Invalid,
				`use "pack": run image %s is for %s, but builder %s for %s: set run_image to one that fits`,
				candidate, found.Architecture, builder.name, builder.Architecture)
		}
		run, err := newRunImage(found)
		if err != nil {
			return nil, errs.New(errs.Invalid, "read run image %s: %w", candidate, err)
		}
		return run, nil
	}
	return nil, errs.New(errs.Invalid, "get the run image: %w", errors.Join(failures...))
}

func newRunImage(found *engineImage) (*runImage, error) {
	ref, err := name.ParseReference(found.name)
	if err != nil {
		return nil, err
	}
	repository := ref.Context()
	version := strings.ReplaceAll(ref.Identifier(), ":", "/") // a tag, or a digest as "sha256/HEX"
	r := &runImage{
		engineImage: found,
		layout:      path.Join(layoutDir, repository.RegistryStr(), repository.RepositoryStr(), version),
		config: v1.ConfigFile{
			OS:           found.Os,
			Architecture: found.Architecture,
			Variant:      found.Variant,
			RootFS:       v1.RootFS{Type: "layers"},
		},
	}
	if !strings.HasPrefix(r.layout, layoutDir+"/") {
		return nil, errors.New("its name is invalid")
	}
	for _, layer := range found.RootFS.Layers {
		id, err := v1.NewHash(layer)
		if err != nil {
			return nil, err
		}
		r.config.RootFS.DiffIDs = append(r.config.RootFS.DiffIDs, id)
	}
	r.config.History = make([]v1.History, len(found.RootFS.Layers))
	settings, err := json.Marshal(found.Config)
	if err != nil {
		return nil, err
	}
	return r, json.Unmarshal(settings, &r.config.Config)
}

// registryOf returns the registry of an image, "" if its name is invalid.
func registryOf(image string) string {
	ref, err := name.ParseReference(image)
	if err != nil {
		return ""
	}
	return ref.Context().RegistryStr()
}

// writeLayout adds the run image as a sparse layout, which lacks the content of the layers. The creator does not need
// that content, because it only adds layers on top.
func (r *runImage) writeLayout(a *archive) error {
	config, err := r.addBlob(a, types.OCIConfigJSON, r.config)
	if err != nil {
		return err
	}
	manifest := v1.Manifest{SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: config}
	for _, id := range r.config.RootFS.DiffIDs {
		// With the size 0, the lifecycle would write an empty file for the layer, and take it for real next time.
		manifest.Layers = append(manifest.Layers, v1.Descriptor{MediaType: types.OCILayer, Digest: id, Size: 1})
	}
	described, err := r.addBlob(a, manifest.MediaType, manifest)
	if err != nil {
		return err
	}
	index, err := json.Marshal(v1.IndexManifest{
		SchemaVersion: 2,
		MediaType:     types.OCIImageIndex,
		Manifests:     []v1.Descriptor{described},
	})
	if err != nil {
		return err
	}
	if err := a.addText(r.layout+"/index.json", index); err != nil {
		return err
	}
	return a.addText(r.layout+"/oci-layout", []byte(`{"imageLayoutVersion": "1.0.0"}`))
}

func (r *runImage) addBlob(a *archive, mediaType types.MediaType, content any) (v1.Descriptor, error) {
	text, err := json.Marshal(content)
	if err != nil {
		return v1.Descriptor{}, err
	}
	digest, size, err := v1.SHA256(bytes.NewReader(text))
	if err != nil {
		return v1.Descriptor{}, err
	}
	return v1.Descriptor{MediaType: mediaType, Digest: digest, Size: size}, a.addText(blobPath(r.layout, digest), text)
}

func blobPath(layout string, digest v1.Hash) string {
	return path.Join(layout, "blobs", digest.Algorithm, digest.Hex)
}
