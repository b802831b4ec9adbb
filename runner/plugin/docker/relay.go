package docker

import (
	"context"
	"path"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin/docker/engine"
	"waypoint/runner/plugin/image"
)

// relay is a container in the machine's network. Through it, the instances of one deployment reach servers that have
// only loopback addresses, by Unix sockets in a volume. The relay runs only the entrypoint, and opens no port. Most
// deployments have no relay.
type relay struct {
	engine     *engine.Engine
	deployment string
}

const (
	labelRelay = "waypoint.relay" // on the relay's container and volume: the ID of the deployment
	envRelay   = "WAYPOINT_ENTRYPOINT_RELAY"
	relayDir   = "/.waypoint-relay"
)

// create creates the relay to the servers at these addresses, and adds its volume to the template of the instances.
func (r relay) create(ctx context.Context, servers []string, t *template) error {
	name := t.name + "-relay"
	labels := map[string]string{labelRelay: r.deployment}
	sockets := mount.Mount{
		Type:          mount.TypeVolume,
		Source:        name,
		Target:        relayDir,
		VolumeOptions: &mount.VolumeOptions{NoCopy: true, Labels: labels},
	}
	// Of the instances' mounts, the relay gets only the volume with the entrypoint.
	mounts := slices.DeleteFunc(slices.Clone(t.host.Mounts), func(m mount.Mount) bool {
		return m.Target != path.Dir(image.EntrypointPath)
	})
	program := slices.Concat(t.config.Entrypoint, t.config.Cmd)[0]
	_, err := r.engine.CreateContainer(ctx, client.ContainerCreateOptions{
		Name: name,
		Config: &container.Config{
			Image:       t.config.Image,
			Entrypoint:  append([]string{program, "--relay", relayDir}, servers...),
			Labels:      labels,
			User:        "0",
			StopSignal:  "SIGTERM",
			Healthcheck: engine.NoHealthcheck(),
		},
		HostConfig: &container.HostConfig{
			Mounts:         append(mounts, sockets),
			NetworkMode:    network.NetworkHost,
			ReadonlyRootfs: true,
			CapDrop:        []string{"ALL"},
			LogConfig:      t.host.LogConfig,
			RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyUnlessStopped},
		},
	})
	if err != nil {
		return errs.New(errs.Invalid, "create container %s: %w", name, err)
	}
	sockets.ReadOnly = true
	t.host.Mounts = append(t.host.Mounts, sockets)
	return nil
}

// withContainer calls fn with the relay's container, or with an empty list if the deployment has no relay.
func (r relay) withContainer(ctx context.Context, fn func(context.Context, []container.Summary) error) error {
	list, err := r.engine.Containers(ctx, map[string]string{labelRelay: r.deployment})
	if err != nil {
		return err
	}
	return fn(ctx, list)
}

// remove removes the relay and its volume. The instances, which mount the volume too, must have been removed.
func (r relay) remove(ctx context.Context) error {
	if err := r.withContainer(ctx, r.engine.RemoveContainers); err != nil {
		return err
	}
	ofRelay := engine.WithLabels(map[string]string{labelRelay: r.deployment})
	found, err := r.engine.VolumeList(ctx, client.VolumeListOptions{Filters: ofRelay})
	if err != nil {
		return errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	for _, v := range found.Items {
		_, err := r.engine.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{})
		if err != nil && !errdefs.IsNotFound(err) {
			return errs.New(errs.Unavailable, "remove volume %s: %w", v.Name, err)
		}
	}
	return nil
}
