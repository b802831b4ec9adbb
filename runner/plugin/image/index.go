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

// IndexWithEntrypoint is like WithEntrypoint, for the images of all architectures in an index. It leaves out
// attestations, which describe the unchanged images, and architectures for which there is no entrypoint. It writes to
// output what it has left out.
func IndexWithEntrypoint(base v1.ImageIndex, find plugin.Binary, output io.Writer) (v1.ImageIndex, error) {
	manifest, err := base.IndexManifest()
	if err != nil {
		return nil, err
	}
	var added []mutate.IndexAddendum
	var leftOut []string
	whyEmpty := errors.New("it has no images at all")
	changed := false
	for _, described := range manifest.Manifests {
		if !described.MediaType.IsImage() || described.Annotations[attestation] != "" {
			leftOut = append(leftOut, "attestations")
			continue
		}
		if platform := described.Platform; platform != nil {
			if _, err := find(platform.OS, platform.Architecture); err != nil {
				leftOut = append(leftOut, platform.String())
				whyEmpty = err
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
			Add:        image,
			Descriptor: v1.Descriptor{Platform: described.Platform, Annotations: described.Annotations},
		})
	}
	if len(added) == 0 {
		return nil, errs.New(errs.Invalid, "it has no image for an architecture that has an entrypoint: %w", whyEmpty)
	}
	if !changed {
		return base, nil
	}
	if len(leftOut) > 0 {
		slices.Sort(leftOut)
		fmt.Fprintf(output, "left out, because the entrypoint cannot be added: %s\n",
			strings.Join(slices.Compact(leftOut), ", "))
	}
	all := func(v1.Descriptor) bool { return true }
	return mutate.AppendManifests(mutate.RemoveManifests(base, all), added...), nil
}
