package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// NetworkName returns the name of the network that the apps of a project share in a workspace.
func NetworkName(app plugin.App) string { return ObjectName("waypoint", app.Project, app.Workspace) }

// OverlayName is networkName for services. It is another name, because containers from before the swarm
// may have a network on some of the machines: they could not join one with the same name.
func OverlayName(app plugin.App) string { return SwarmName(NetworkName(app) + "-swarm") }

// ProvideNetwork creates a network, unless it exists.
func (e *Engine) ProvideNetwork(ctx context.Context, name string, options client.NetworkCreateOptions) error {
	_, err := e.NetworkInspect(ctx, name, client.NetworkInspectOptions{})
	if errdefs.IsNotFound(err) {
		err = e.createNetwork(ctx, name, options)
	}
	if err != nil {
		return errs.New(errs.Invalid, "create network %s: %w", name, err)
	}
	return nil
}

func (e *Engine) createNetwork(ctx context.Context, name string, options client.NetworkCreateOptions) error {
	var created client.NetworkCreateResult
	var err error
	if options.Driver == "bridge" {
		created.ID, err = subnets{e.Client, strings.HasPrefix(e.Endpoint.Host, "unix://")}.createBridge(ctx, name, options)
	} else {
		created, err = e.Managers.NetworkCreate(ctx, name, options)
	}
	if errdefs.IsConflict(err) {
		return nil // another app has created it in the meantime
	}
	if err != nil {
		return err
	}
	// Engines before release 25 allow several networks with the same name, which cannot be used
	// then. The one that was created first stays.
	found, err := e.NetworkList(ctx, client.NetworkListOptions{Filters: WithLabels(options.Labels)})
	if err != nil {
		return err
	}
	same := slices.DeleteFunc(found.Items, func(n network.Summary) bool { return n.Name != name })
	if len(same) > 0 && slices.MinFunc(same, func(a, b network.Summary) int { return a.Created.Compare(b.Created) }).ID != created.ID {
		_, err = e.Managers.NetworkRemove(ctx, created.ID, client.NetworkRemoveOptions{})
	}
	return err
}

// RemoveNetworks removes the networks of a project that neither containers nor services need.
func (e *Engine) RemoveNetworks(ctx context.Context, app plugin.App) error {
	labels := WorkspaceLabels(app)
	left, err := e.Containers(ctx, labels)
	if err != nil {
		return err
	}
	found, err := e.NetworkList(ctx, client.NetworkListOptions{Filters: WithLabels(labels)})
	if err != nil {
		return errs.New(errs.Unavailable, "list networks: %w", err)
	}
	for _, n := range found.Items {
		if n.Scope == "local" && len(left) > 0 {
			continue // the engine would remove it under containers that are stopped
		}
		_, err := e.Managers.NetworkRemove(ctx, n.ID, client.NetworkRemoveOptions{})
		if err != nil && !errdefs.IsNotFound(err) && !inUse(err) {
			return errs.New(errs.Unavailable, "remove network %s: %w", n.Name, err)
		}
	}
	return nil
}

// inUse reports whether an engine refuses to remove a network that something uses. Swarms have another
// kind of error for that than engines.
func inUse(err error) bool {
	return errdefs.IsConflict(err) || errdefs.IsPermissionDenied(err) || errdefs.IsInvalidArgument(err)
}
