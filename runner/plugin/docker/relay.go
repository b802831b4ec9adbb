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

// relay is a container in the machine's network through which the instances of one deployment reach servers with loopback
// addresses, by Unix sockets in a volume. It runs only the entrypoint, and opens no port. Most deployments have none.
type relay struct {
	engine     *engine.Engine
	deployment string
}

const (
	labelRelay = "waypoint.relay" // of the container and its volume: the ID of the deployment
	envRelay   = "WAYPOINT_ENTRYPOINT_RELAY"
	relayDir   = "/.waypoint-relay"
)

// create creates the relay to some servers, and adds its volume to the template of the instances.
func (r relay) create(ctx context.Context, servers []string, t *template) error {
	name, labels := t.name+"-relay", map[string]string{labelRelay: r.deployment}
	sockets := mount.Mount{Type: mount.TypeVolume, Source: name, Target: relayDir, VolumeOptions: &mount.VolumeOptions{NoCopy: true, Labels: labels}}
	mounts := slices.DeleteFunc(slices.Clone(t.host.Mounts), func(m mount.Mount) bool { return m.Target != path.Dir(image.EntrypointPath) })
	program := slices.Concat(t.config.Entrypoint, t.config.Cmd)[0]
	_, err := r.engine.CreateContainer(ctx, client.ContainerCreateOptions{
		Name: name,
		Config: &container.Config{
			Image: t.config.Image, Entrypoint: append([]string{program, "--relay", relayDir}, servers...), Labels: labels,
			User: "0", StopSignal: "SIGTERM", Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
		},
		HostConfig: &container.HostConfig{
			Mounts: append(mounts, sockets), NetworkMode: network.NetworkHost, ReadonlyRootfs: true, CapDrop: []string{"ALL"}, LogConfig: t.host.LogConfig,
			RestartPolicy: container.RestartPolicy{Name: container.RestartPolicyUnlessStopped},
		},
	})
	if err != nil {
		return errs.New(errs.Invalid, "create container %s: %w", name, err)
	}
	sockets.ReadOnly = true
	t.host.Mounts = append(t.host.Mounts, sockets)
	return nil
}

// do calls fn with the container of the relay, or an empty list.
func (r relay) do(ctx context.Context, fn func(context.Context, []container.Summary) error) error {
	list, err := r.engine.Containers(ctx, map[string]string{labelRelay: r.deployment})
	if err != nil {
		return err
	}
	return fn(ctx, list)
}

// remove removes the relay and its volume, after the instances.
func (r relay) remove(ctx context.Context) error {
	if err := r.do(ctx, r.engine.RemoveContainers); err != nil {
		return err
	}
	found, err := r.engine.VolumeList(ctx, client.VolumeListOptions{Filters: engine.WithLabels(map[string]string{labelRelay: r.deployment})})
	if err != nil {
		return errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	for _, v := range found.Items {
		if _, err := r.engine.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
			return errs.New(errs.Unavailable, "remove volume %s: %w", v.Name, err)
		}
	}
	return nil
}
