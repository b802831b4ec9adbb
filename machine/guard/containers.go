package guard

import (
	"context"
	"errors"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/internal/confined"
	"waypoint/machine/docker"
)

// containers is what an engine says about its running containers.
type containers struct {
	confined []string // the paths of the network namespaces of the confined containers
	offline  []string // those of them that are offline
	builds   []string // the sorted IDs of the containers that stand for confined builds
	// besideBuilds are the paths of the network namespaces of the containers on the bridge that builds use. It is set
	// only if there are confined builds.
	besideBuilds []string
}

// findContainers asks an engine. With onlyBuilds, the caller needs no namespaces.
func findContainers(ctx context.Context, e docker.Engine, onlyBuilds bool) (containers, error) {
	var found containers
	engine, err := e.Connect()
	if errors.Is(err, docker.ErrStopped) {
		return found, nil
	}
	if err != nil {
		return found, err
	}
	defer engine.Close()
	label := confined.Label
	if onlyBuilds {
		label += "=" + confined.Build
	}
	err = eachRunning(ctx, engine, client.Filters{}.Add("label", label), func(c container.InspectResponse) {
		found.confined = append(found.confined, c.NetworkSettings.SandboxKey)
		switch c.Config.Labels[confined.Label] {
		case confined.Offline:
			found.offline = append(found.offline, c.NetworkSettings.SandboxKey)
		case confined.Build:
			found.builds = append(found.builds, c.ID)
		}
	})
	slices.Sort(found.builds)
	if err != nil || len(found.builds) == 0 || onlyBuilds {
		return found, err
	}
	// A container that is starting may not be listed with its networks yet, so a filter could miss it.
	err = eachRunning(ctx, engine, nil, func(c container.InspectResponse) {
		if c.NetworkSettings.Networks[network.NetworkBridge] != nil {
			found.besideBuilds = append(found.besideBuilds, c.NetworkSettings.SandboxKey)
		}
	})
	return found, err
}

// eachRunning calls fn for each matching container that runs with a network namespace, or is just being started.
func eachRunning(
	ctx context.Context, engine *client.Client, filters client.Filters, fn func(container.InspectResponse),
) error {
	listed, err := engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filters})
	if err != nil {
		return err
	}
	for _, item := range listed.Items {
		// The engine locks a container from before it makes the interfaces until it runs. This call waits for that lock.
		found, err := engine.ContainerInspect(ctx, item.ID, client.ContainerInspectOptions{})
		if errdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		c := found.Container
		hasNamespace := c.NetworkSettings != nil && c.NetworkSettings.SandboxKey != ""
		if c.State.Running && !c.State.Restarting && hasNamespace {
			fn(c)
		}
	}
	return nil
}
