package images

import (
	"encoding/json"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"waypoint/errs"
)

const maxManifest = 4 << 20 // bytes, as other registries accept

// manifest is the manifest of an image, or an index of manifests.
type manifest struct {
	SchemaVersion int             `json:"schemaVersion"`
	MediaType     types.MediaType `json:"mediaType"`
	Config        *v1.Descriptor  `json:"config"`
	Layers        []v1.Descriptor `json:"layers"`
	Manifests     []v1.Descriptor `json:"manifests"`
}

func parseManifest(raw []byte) (*manifest, error) {
	m := &manifest{}
	if err := json.Unmarshal(raw, m); err != nil {
		return nil, errs.New(errs.Invalid, "read a manifest: %w", err)
	}
	isImage := m.Config != nil
	isIndex := m.Manifests != nil
	if m.SchemaVersion != 2 || (!isImage && !isIndex) {
		return nil, errs.New(errs.Invalid, "this is no manifest of schema version 2")
	}
	// In OCI's manifests the media type is optional.
	if m.MediaType == "" {
		m.MediaType = types.OCIImageIndex
		if isImage {
			m.MediaType = types.OCIManifestSchema1
		}
	}
	return m, nil
}

// parts returns the blobs that the manifest refers to. It leaves out layers that may not be distributed, because no
// registry has them.
func (m *manifest) parts() []v1.Descriptor {
	var list []v1.Descriptor
	if m.Config != nil {
		list = append(list, *m.Config)
	}
	for _, d := range append(m.Layers, m.Manifests...) {
		if d.MediaType.IsDistributable() {
			list = append(list, d)
		}
	}
	return list
}

// readManifest reads a manifest, which is not checked.
func readManifest(content io.Reader) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(content, maxManifest+1))
	if err == nil && len(raw) > maxManifest {
		err = errs.New(errs.Invalid, "a manifest may have at most %d MiB", maxManifest>>20)
	}
	return raw, err
}

// walk calls visit once for each blob that belongs to an image. For each manifest in an index it calls read after
// visit, and goes on with that manifest's blobs. Read may return nil to leave these blobs out.
func walk(raw []byte, visit func(v1.Hash) error, read func(v1.Hash) ([]byte, error)) error {
	seen := map[v1.Hash]bool{}
	var queue []v1.Hash // the manifests that have been visited and not read yet
	visitParts := func(raw []byte) error {
		m, err := parseManifest(raw)
		if err != nil {
			return err
		}
		for _, part := range m.parts() {
			if seen[part.Digest] {
				continue
			}
			seen[part.Digest] = true
			if err := visit(part.Digest); err != nil {
				return err
			}
			if part.MediaType.IsImage() || part.MediaType.IsIndex() {
				queue = append(queue, part.Digest)
			}
		}
		return nil
	}
	if err := visitParts(raw); err != nil {
		return err
	}
	for len(queue) > 0 {
		next, err := read(queue[0])
		if err != nil {
			return err
		}
		queue = queue[1:]
		if next == nil {
			continue
		}
		if err := visitParts(next); err != nil {
			return err
		}
	}
	return nil
}
