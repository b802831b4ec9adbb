package containers

import (
	"context"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
)

// forwarder is the value of labelMember on the containers of Forward.
const forwarder = "forwarder"

const (
	socketDir = "/waypoint/socket"
	socket    = socketDir + "/database"
)

// forwardScript runs HAProxy, which takes connections at the address $1 and passes them on to the address $2.
const forwardScript = `printf '%s\n' global 'nbthread 1' 'maxconn 4096' 'listen forward' 'mode tcp' \
	'timeout connect 2s' 'timeout client 24d' 'timeout server 24d' "bind $1" "server next $2" >/tmp/haproxy.cfg
exec haproxy -db -f /tmp/haproxy.cfg`

// Forward lets the project's network reach a member that listens at 127.0.0.1:hostPort in its machine's network, under
// the database's name and at a port. No container can be in both networks, so there is one in each, and they share a
// socket in a volume. Forward changes nothing if they run like that already.
func Forward(ctx context.Context, d *Database, image string, port, hostPort int) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	labels := d.memberLabels(forwarder)
	found, err := e.Containers(ctx, labels)
	if err != nil {
		return err
	}
	settings := digest([]any{image, d.App.Name, port, hostPort, forwardScript})
	isOutdated := func(c container.Summary) bool {
		return !engine.IsRunning(c) || c.Labels[engine.LabelSettings] != settings
	}
	if len(found) == 2 && !slices.ContainsFunc(found, isOutdated) {
		return nil
	}
	if err := engine.RemoveLabeledContainers(ctx, e, labels); err != nil {
		return err
	}
	projectNetwork, err := d.provideNetwork(ctx, e)
	if err != nil {
		return err
	}
	labels[engine.LabelSettings] = settings
	toMember := d.forwarderOptions("to", image, labels, socket, fmt.Sprint("127.0.0.1:", hostPort))
	toMember.HostConfig.NetworkMode = network.NetworkHost
	fromApps := d.forwarderOptions("from", image, labels, fmt.Sprint(":", port), socket)
	fromApps.HostConfig.NetworkMode = container.NetworkMode(projectNetwork)
	endpoints := map[string]*network.EndpointSettings{projectNetwork: {Aliases: []string{d.App.Name}}}
	fromApps.NetworkingConfig = &network.NetworkingConfig{EndpointsConfig: endpoints}
	for _, options := range []client.ContainerCreateOptions{toMember, fromApps} {
		made, err := e.CreateContainer(ctx, options)
		if err != nil {
			return errs.New(errs.Invalid, "create container %s: %w", options.Name, err)
		}
		created := []container.Summary{{ID: made.ID, Names: []string{options.Name}}}
		if err := e.StartContainers(ctx, created); err != nil {
			return err
		}
	}
	return nil
}

func (d *Database) forwarderOptions(
	side, image string, labels map[string]string, listen, next string,
) client.ContainerCreateOptions {
	shared := mount.Mount{
		Type:          mount.TypeVolume,
		Source:        d.Volume("socket"),
		Target:        socketDir,
		VolumeOptions: &mount.VolumeOptions{Labels: d.labels()},
	}
	return client.ContainerCreateOptions{
		Name: d.name(d.App.Name + "-forward-" + side),
		Config: &container.Config{
			Image:      image,
			Entrypoint: []string{"sh", "-c", forwardScript, "forward", listen, next},
			User:       "root", // It owns the new volume.
			Labels:     labels,
			StopSignal: "SIGKILL", // HAProxy has no state, and as PID 1 it would ignore SIGTERM.
		},
		HostConfig: &container.HostConfig{
			Mounts:        []mount.Mount{shared},
			CapDrop:       []string{"ALL"},
			RestartPolicy: container.RestartPolicy{Name: container.RestartPolicyUnlessStopped},
		},
	}
}

// StopForwarding removes what Forward has started, if anything.
func StopForwarding(ctx context.Context, d *Database) error { return d.RemoveMember(ctx, forwarder) }
