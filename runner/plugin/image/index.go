package image

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// attestation is the annotation that BuildKit gives the manifests in an index that are
// statements about an image, such as its provenance.
const attestation = "vnd.docker.reference.type"

// IndexWithEntrypoint is WithEntrypoint for the images of all architectures in an index. What the
// new index cannot have is left out, and output says so: attestations, which are about the
// unchanged images, and architectures for which there is no entrypoint.
func IndexWithEntrypoint(base v1.ImageIndex, find plugin.Binary, output io.Writer) (v1.ImageIndex, error) {
	manifest, err := base.IndexManifest()
	if err != nil {
		return nil, err
	}
	var added []mutate.IndexAddendum
	var left []string
	missing := errors.New("it has no images at all") // or why there is no entrypoint for one
	changed := false
	for _, described := range manifest.Manifests {
		if !described.MediaType.IsImage() || described.Annotations[attestation] != "" {
			left = append(left, "attestations")
			continue
		}
		if platform := described.Platform; platform != nil {
			if _, err := find(platform.OS, platform.Architecture); err != nil {
				left, missing = append(left, platform.String()), err
				continue
			}
		}
		old, err := base.Image(described.Digest)
		if err != nil {
			return nil, err
		}
		image, err := WithEntrypoint(old, find)
		if err != nil {
			return nil, fmt.Errorf("image %s: %w", described.Digest, err)
		}
		changed = changed || image != old
		added = append(added, mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: described.Platform, Annotations: described.Annotations},
		})
	}
	if len(added) == 0 {
		return nil, errs.New(errs.Invalid, "it has no image for an architecture that has an entrypoint: %w", missing)
	}
	if !changed {
		return base, nil
	}
	if len(left) > 0 {
		slices.Sort(left)
		fmt.Fprintf(output, "left out, because the entrypoint cannot be added: %s\n", strings.Join(slices.Compact(left), ", "))
	}
	all := func(v1.Descriptor) bool { return true }
	return mutate.AppendManifests(mutate.RemoveManifests(base, all), added...), nil
}
