package recipepb

import (
	"strings"

	"waypoint/api/deploymentpb"
)

// MaxContent is the largest size of a recipe's encoded content, in bytes.
const MaxContent = 384 << 10

// ImageNamed describes an image for an artifact. A name with a digest is in a registry, and any other name or ID is in
// one engine.
func ImageNamed(name string) *deploymentpb.Image {
	if strings.HasPrefix(name, "sha256:") {
		return &deploymentpb.Image{Name: name, Digest: name}
	}
	_, digest, isPushed := strings.Cut(name, "@")
	return &deploymentpb.Image{Name: name, Digest: digest, Pushed: isPushed}
}
