package registry

import (
	"context"
	"io"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/internal/statedir"
	"waypoint/runner/plugin"
)

// importedRepository has the images that come from neither a build nor a registry.
const importedRepository = "waypoint-restored"

// Export returns an artifact's image for this machine's architecture. Layers from the engine become files in dir.
func (p Push) Export(ctx context.Context, artifact *plugin.Artifact, dir string) (v1.Image, error) {
	content, err := p.open(ctx, &plugin.PushRequest{Artifact: artifact, Output: io.Discard}, dir)
	if err != nil {
		return nil, err
	}
	return forThisMachine(content)
}

// Import pushes an image to the loopback registry, or loads it into the engine of a machine without one. It returns
// the image's name there. The tag is the image's digest, so an import never changes what another name stands for.
func (p Push) Import(ctx context.Context, image v1.Image, output io.Writer) (string, error) {
	digest, err := image.Digest()
	if err != nil {
		return "", err
	}
	if ServesLoopback(ctx) {
		target := name.MustParseReference(LoopbackAddr + "/" + importedRepository).Context().Tag(digest.Hex)
		origin, _ := access{engine: p.Engine}.endpoints(ctx, target)
		pushed, err := origin.upload(ctx, target, image, output)
		return target.Context().Name() + "@" + pushed, err
	}
	target, err := name.NewTag(importedRepository + ":" + digest.Hex)
	if err != nil {
		return "", err
	}
	temp, err := statedir.NewTemp("import")
	if err != nil {
		return "", err
	}
	defer temp.Remove()
	return target.String(), p.load(ctx, target, image, filepath.Join(temp.Path, "archive"))
}
