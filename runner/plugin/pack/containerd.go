package pack

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"waypoint/runner/plugin/registry"
)

// This file finds out what containerd's image store does not tell about an image.

// wasPulled reports whether the image that the engine has by a name is from a registry. Any other image, such as one
// that the user has built, must not be pulled, because the pulled image would take its name.
func (e *engine) wasPulled(ctx context.Context, name string, found image.InspectResponse) bool {
	// With Docker's own image store, only images from registries have digests. Containerd's image store lists the ID as
	// the digest of every image, so that only the registry can tell.
	isID := func(listed string) bool { return strings.HasSuffix(listed, "@"+found.ID) }
	if !slices.ContainsFunc(found.RepoDigests, isID) {
		return len(found.RepoDigests) > 0
	}
	if e.images.InRegistry(ctx, name) {
		return true
	}
	fmt.Fprintf(e.output, "use the engine's copy of %s, which was not found in its registry; "+
		"remove it to have it pulled\n", name)
	return false
}

// describeIncomplete fills in i from its registry. It is for an image that the engine can run, but cannot
// save. Such images exist because containerd's image store does not download a layer that it has unpacked before, even
// if that layer was compressed differently (moby issue 49784). The image like gives the platform, as in provide.
func (e *engine) describeIncomplete(ctx context.Context, i, like *engineImage) error {
	ref, err := name.ParseReference(i.name)
	if err != nil {
		return err
	}
	platform, err := e.platform(ctx, like)
	if err != nil {
		return err
	}
	if len(i.RepoDigests) == 0 {
		return errors.New("it has no name")
	}
	_, digest, _ := strings.Cut(i.RepoDigests[0], "@") // This store lists the same digest for all names.
	i.remote, err = registry.Image(ctx, e.images, "pack", ref.Context().Digest(digest).String(), platform)
	if err != nil {
		return err
	}
	file, err := i.remote.ConfigFile()
	if err != nil {
		return err
	}
	i.Os = file.OS
	i.Architecture = file.Architecture
	i.Variant = file.Variant
	i.RootFS.Layers = nil // Newer engines have listed them.
	for _, id := range file.RootFS.DiffIDs {
		i.RootFS.Layers = append(i.RootFS.Layers, id.String())
	}
	settings, err := json.Marshal(file.Config)
	if err != nil {
		return err
	}
	return json.Unmarshal(settings, &i.Config)
}

// platform returns the platform of an image, or that of the engine if the image is nil.
func (e *engine) platform(ctx context.Context, of *engineImage) (v1.Platform, error) {
	if of != nil {
		return v1.Platform{OS: of.Os, Architecture: of.Architecture}, nil
	}
	version, err := e.ServerVersion(ctx, client.ServerVersionOptions{})
	return v1.Platform{OS: version.Os, Architecture: version.Arch}, err
}

// writeLayers adds the layers of an image as its registry has them, and returns their names in the archive. Once the
// engine has loaded them, it has the whole image.
func writeLayers(a *archive, from v1.Image) ([]string, error) {
	layers, err := from.Layers()
	if err != nil {
		return nil, err
	}
	names := make([]string, len(layers))
	for i, layer := range layers {
		names[i] = fmt.Sprintf("base%d", i)
		if err := writeLayer(a, names[i], layer); err != nil {
			return nil, err
		}
	}
	return names, nil
}

func writeLayer(a *archive, name string, layer v1.Layer) error {
	size, err := layer.Size()
	if err != nil {
		return err
	}
	content, err := layer.Compressed()
	if err != nil {
		return err
	}
	defer content.Close()
	return a.add(name, &tar.Header{Typeflag: tar.TypeReg, Size: size}, content)
}
