package docker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// labelEntrypoint is the label of volumes with the entrypoint.
const labelEntrypoint = "waypoint.entrypoint"

// entrypointVolume is a volume with the entrypoint, which all containers share. In this way the entrypoint needs
// neither a change of images nor a writable root file system.
type entrypointVolume struct {
	program []byte
	mount   mount.Mount
}

// newEntrypointVolume reads the entrypoint for an image's platform. The volume is named after the program's hash.
func newEntrypointVolume(i *engine.Image, find plugin.Binary) (*entrypointVolume, error) {
	file, err := find(i.Os, i.Architecture)
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile(file)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the entrypoint: %w", err)
	}
	sum := sha256.Sum256(program)
	name := "waypoint-entrypoint-" + hex.EncodeToString(sum[:8])
	volume := engine.VolumeAt(name, path.Dir(image.EntrypointPath), map[string]string{labelEntrypoint: "true"})
	return &entrypointVolume{program: program, mount: engine.ReadOnly(volume)}, nil
}

// provide writes the program to the volume, unless it is there. The container with the given ID must mount the volume,
// which keeps other jobs from removing the volume in the meantime.
func (v *entrypointVolume) provide(ctx context.Context, e *engine.Engine, containerID string, t *template) error {
	found, err := e.ContainerStatPath(ctx, containerID, client.ContainerStatPathOptions{Path: image.EntrypointPath})
	if err == nil && found.Stat.Size == int64(len(v.program)) {
		return nil
	}
	if err != nil && !errdefs.IsNotFound(err) {
		return errs.New(errs.Unavailable, "look for the entrypoint in the container: %w", err)
	}
	// Files can be copied only through a container that may write to the volume. This container never starts.
	writable := v.mount
	writable.ReadOnly = false
	writer, err := e.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config:     &container.Config{Image: t.config.Image, Entrypoint: t.config.Entrypoint, Labels: t.config.Labels},
		HostConfig: &container.HostConfig{Mounts: []mount.Mount{writable}},
	})
	if err != nil {
		return errs.New(errs.Invalid, "create a container to copy the entrypoint: %w", err)
	}
	copyErr := e.CopyEntrypoint(ctx, writer.ID, v.mount.Target, v.program)
	_, removeErr := e.ContainerRemove(ctx, writer.ID, client.ContainerRemoveOptions{RemoveVolumes: true})
	if err := errors.Join(copyErr, removeErr); err != nil {
		return errs.New(errs.Invalid, "copy the entrypoint to volume %s: %w", v.mount.Source, err)
	}
	return nil
}
