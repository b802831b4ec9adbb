package docker

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// relay is a container outside of the app's networks. Through it, the instances of one deployment reach the servers by
// Unix sockets in a volume. They need that if the servers have only loopback addresses, or if their own network does
// not lead there. The relay runs only the entrypoint, and opens no port. Most deployments have no relay.
type relay struct {
	engine     *engine.Engine
	deployment string
}

const (
	envRelay = "WAYPOINT_ENTRYPOINT_RELAY"
	relayDir = "/.waypoint-relay"
)

func (r relay) labels() map[string]string { return map[string]string{engine.LabelRelay: r.deployment} }

// sockets returns the relay's own mount of the volume with a name.
func (r relay) sockets(name string) mount.Mount { return engine.VolumeAt(name, relayDir, r.labels()) }

// relayCommand returns the command of the relay for instances with a command, which begins with the entrypoint.
func relayCommand(ofInstances, servers []string) []string {
	return append([]string{ofInstances[0], "--relay", relayDir}, servers...)
}

// relayNetwork returns the network of a deployment's relay. The relay runs the app's image, so it must be confined with
// the app, which is impossible in the machine's network.
func relayNetwork(req *plugin.DeployRequest) string {
	isConfined := req.App.Offline || req.App.Forbids(allowance.MachineAddresses)
	if isConfined && !req.Entrypoint.Loopback() {
		return network.NetworkBridge
	}
	return network.NetworkHost
}

// create creates the relay, and adds its volume to the template of the instances.
func (r relay) create(ctx context.Context, req *plugin.DeployRequest, t *template) error {
	name := t.name + "-relay"
	sockets := r.sockets(name)
	// Of the instances' mounts, the relay gets only the volumes with the entrypoint and the list of servers.
	mounts := slices.DeleteFunc(slices.Clone(t.host.Mounts), func(m mount.Mount) bool {
		return m.Target != path.Dir(image.EntrypointPath) && m.Target != engine.ServersMount().Target
	})
	_, err := r.engine.CreateContainer(ctx, client.ContainerCreateOptions{
		Name: name,
		Config: &container.Config{
			Image:       t.config.Image,
			Entrypoint:  relayCommand(slices.Concat(t.config.Entrypoint, t.config.Cmd), req.Entrypoint.ServerAddrs),
			Labels:      engine.WithInstanceConfinement(req.App, r.labels()),
			Env:         []string{engine.ServersVariable},
			User:        "0",
			StopSignal:  "SIGTERM",
			Healthcheck: engine.NoHealthcheck(),
		},
		HostConfig: &container.HostConfig{
			Mounts:         append(mounts, sockets),
			NetworkMode:    container.NetworkMode(relayNetwork(req)),
			ReadonlyRootfs: true,
			CapDrop:        []string{"ALL"},
			LogConfig:      t.host.LogConfig,
			RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyUnlessStopped},
		},
	})
	if err != nil {
		return errs.New(errs.Invalid, "create container %s: %w", name, err)
	}
	t.host.Mounts = append(t.host.Mounts, engine.ReadOnly(sockets))
	return nil
}

// withContainer calls fn with the relay's container, or with an empty list if the deployment has no relay.
func (r relay) withContainer(ctx context.Context, fn func(context.Context, []container.Summary) error) error {
	list, err := r.engine.Containers(ctx, r.labels())
	if err != nil {
		return err
	}
	return fn(ctx, list)
}

// stop stops the relay, if the deployment has one.
func (r relay) stop(ctx context.Context) error {
	return errors.Join(r.withContainer(ctx, r.engine.StopContainers), r.switchService(ctx, false))
}

// remove removes the relay and its volume. The instances, which mount the volume too, must have been removed.
func (r relay) remove(ctx context.Context) error {
	if err := r.withContainer(ctx, r.engine.RemoveContainers); err != nil {
		return err
	}
	services, err := r.engine.Services(ctx, r.labels())
	if err != nil {
		return err
	}
	if len(services) > 0 {
		// The tasks still have their volumes, which engine.PruneRelays removes later.
		return engine.Each(services, func(s *engine.Service) error { return s.Remove(ctx) })
	}
	return r.engine.RemoveUnusedVolumes(ctx, engine.LabelRelay, r.deployment)
}
