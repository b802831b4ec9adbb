package engine

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// This file finds out what containerd's image store does not tell about an image.

// inRegistry reports whether the registry in an image's name is known to have that very image. The engine's list of
// digests does not prove it: with containerd's image store and with Podman, images that were built here have a digest
// too.
func (s ImageStore) inRegistry(ctx context.Context, i *Image, a *plugin.Artifact) bool {
	login, err := registry.JobLogin(ctx, i.Name, a)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	name, _, _ := strings.Cut(i.Name, "@")
	options := client.DistributionInspectOptions{EncodedRegistryAuth: login}
	for _, listed := range i.RepoDigests {
		_, digest, _ := strings.Cut(listed, "@")
		if _, err := s.DistributionInspect(ctx, withoutTag(name)+"@"+digest, options); err == nil {
			return true
		}
	}
	return false
}

// readConfig sets the configuration and the platform of an incomplete image. A container inherits both from its image,
// so readConfig creates a container, which it never starts.
func (s ImageStore) readConfig(ctx context.Context, i *Image) error {
	config := &container.Config{Image: i.ID, NetworkDisabled: true}
	created, err := s.ContainerCreate(ctx, client.ContainerCreateOptions{Config: config})
	lacksCommand := errdefs.IsInvalidArgument(err)
	if lacksCommand {
		config.Entrypoint = []string{"none"}
		created, err = s.ContainerCreate(ctx, client.ContainerCreateOptions{Config: config})
	}
	if err != nil {
		return err
	}
	defer func() {
		options := client.ContainerRemoveOptions{RemoveVolumes: true}
		_, _ = s.ContainerRemove(context.WithoutCancel(ctx), created.ID, options) // If it stays, it only takes space.
	}()
	found, err := s.ContainerInspect(ctx, created.ID, client.ContainerInspectOptions{})
	if err != nil {
		return err
	}
	if err := s.readPlatform(ctx, i, found.Container); err != nil {
		return err
	}
	inherited := found.Container.Config
	if lacksCommand {
		inherited.Entrypoint = nil
	}
	// The configurations of containers and images are different types with the same fields in JSON.
	text, err := json.Marshal(inherited)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &i.Config)
}

// readPlatform sets an image's platform to the platform of its container. If the engine does not report the platforms
// of containers, the engine's own platform is used.
func (s ImageStore) readPlatform(ctx context.Context, i *Image, c container.InspectResponse) error {
	if manifest := c.ImageManifestDescriptor; manifest != nil && manifest.Platform != nil {
		i.Os, i.Architecture = manifest.Platform.OS, manifest.Platform.Architecture
		return nil
	}
	version, err := s.ServerVersion(ctx, client.ServerVersionOptions{})
	i.Os, i.Architecture = version.Os, version.Arch
	return err
}

// IsIncomplete reports what Image.Incomplete says. Before release 29.1.2, Docker does not describe such an image. Later
// releases do, and only mark its manifest as unavailable.
func (s ImageStore) IsIncomplete(ctx context.Context, i image.InspectResponse) bool {
	if i.Os == "" {
		return true
	}
	if i.Descriptor == nil {
		return false // The engine has the classic store, or is too old to list manifests.
	}
	found, _ := s.ImageInspect(ctx, i.ID, client.ImageInspectWithManifests(true)) // After an error, the list is empty.
	lacksLayers := false
	for _, manifest := range found.Manifests {
		if manifest.ImageData == nil || manifest.ImageData.Platform.Architecture != i.Architecture {
			continue
		}
		if manifest.Available {
			return false
		}
		lacksLayers = true
	}
	return lacksLayers
}

// checkComplete returns an error if the engine would leave layers out of an image's archive.
func (s ImageStore) checkComplete(ctx context.Context, name string) error {
	found, err := s.Inspect(ctx, name)
	if err != nil || !found.Incomplete {
		return err
	}
	return errs.New(errs.Invalid, "the Docker engine can run image %s but not save it: it has skipped the download "+
		"of a layer that another image has in another compression (https://github.com/moby/moby/issues/49784); "+
		"upgrade Docker, or remove that image and the build cache; then pull or build again", name)
}
