package engine

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/hostnet"
	"waypoint/runner/plugin"
)

const (
	// mtuOption is the MTU of the link below an overlay network. Docker subtracts the headers of VXLAN from it.
	mtuOption   = "com.docker.network.driver.mtu"
	ethernetMTU = 1500
)

// NetworkName returns the name of the network that the apps of a project share in a workspace.
func NetworkName(app plugin.App) string { return ObjectName("waypoint", app.Project, app.Workspace) }

// OverlayName is NetworkName for services. The names differ because containers from before the swarm may still have a
// bridge network on some machines, and those machines could not join an overlay network with the same name.
func OverlayName(app plugin.App) string { return SwarmName(NetworkName(app) + "-swarm") }

// ProvideNetwork creates a network, unless it exists. It refuses a network whose labels name another owner than the
// labels in the options.
func (e *Engine) ProvideNetwork(ctx context.Context, name string, options client.NetworkCreateOptions) error {
	found, err := e.NetworkInspect(ctx, name, client.NetworkInspectOptions{})
	namesakes := []network.Summary{{Network: found.Network.Network}}
	if errdefs.IsNotFound(err) {
		err = e.createNetwork(ctx, name, options)
		if err == nil {
			namesakes, err = networksNamed(ctx, e, name) // Another job may have been faster.
		}
	}
	if err != nil {
		return errs.New(errs.Invalid, "create network %s: %w", name, err)
	}
	for _, n := range namesakes {
		if options.Internal && !n.Internal {
			return errs.New(errs.Conflict, "network %s exists and is not internal: give the segment another name", name)
		}
		if err := checkNetworkOwner(ctx, e, n, options.Labels); err != nil {
			return err
		}
	}
	return nil
}

func networksNamed(ctx context.Context, e *Engine, name string) ([]network.Summary, error) {
	found, err := e.NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("name", name)})
	// The filter also matches parts of names.
	return slices.DeleteFunc(found.Items, func(n network.Summary) bool { return n.Name != name }), err
}

// checkNetworkOwner returns an error if the workspace with these labels would join the network of another one. A network
// without an owner is one that a user has prepared for the workspace.
func checkNetworkOwner(ctx context.Context, e *Engine, n network.Summary, labels map[string]string) error {
	owner := OwnerOf(n.Labels)
	if owner.IsZero() || owner == OwnerOf(labels) {
		return nil
	}
	// A workspace that has joined before release 0.4 stays, because its apps and databases find each other there.
	hasJoined, err := isInNetwork(ctx, e, n, labels)
	if err != nil || hasJoined {
		return err
	}
	return errs.New(errs.Conflict, "network %s belongs to %s, whose names are too similar to those of %s: "+
		"give this project, workspace or segment another name", n.Name, owner, OwnerOf(labels))
}

// isInNetwork reports whether a container or service with these labels is in a network.
func isInNetwork(ctx context.Context, e *Engine, n network.Summary, labels map[string]string) (bool, error) {
	containers, err := e.Containers(ctx, labels)
	if err != nil {
		return false, err
	}
	for _, c := range containers {
		if c.NetworkSettings != nil && c.NetworkSettings.Networks[n.Name] != nil {
			return true, nil
		}
	}
	services, err := e.Services(ctx, labels)
	for _, s := range services {
		for _, attachment := range s.Spec.TaskTemplate.Networks {
			if attachment.Target == n.ID {
				return true, nil
			}
		}
	}
	return false, err
}

func (e *Engine) createNetwork(ctx context.Context, name string, options client.NetworkCreateOptions) error {
	var created client.NetworkCreateResult
	var err error
	if options.Driver == "bridge" {
		allocator := subnets{Client: e.Client, local: e.Endpoint.IsSocket()}
		created.ID, err = allocator.createBridge(ctx, name, options)
	} else {
		created, err = e.createOverlay(ctx, name, options)
	}
	if errdefs.IsConflict(err) {
		return nil // Another app has created the network in the meantime.
	}
	if err != nil {
		return err
	}
	// Engines before release 25 allow several networks with the same name, and then none of them can be used. Only
	// the network that was created first stays.
	namesakes, err := networksNamed(ctx, e, name)
	if err != nil || len(namesakes) == 0 {
		return err
	}
	oldest := slices.MinFunc(namesakes, func(a, b network.Summary) int { return a.Created.Compare(b.Created) })
	if oldest.ID != created.ID {
		_, err = e.Managers.NetworkRemove(ctx, created.ID, client.NetworkRemoveOptions{})
	}
	return err
}

// createOverlay creates a network of the swarm whose packets fit the interface that has the swarm's address, such as
// that of the mesh. Docker itself assumes Ethernet.
func (e *Engine) createOverlay(
	ctx context.Context, name string, options client.NetworkCreateOptions,
) (client.NetworkCreateResult, error) {
	info, err := e.Settings(ctx)
	if err != nil {
		return client.NetworkCreateResult{}, err
	}
	addr, _ := netip.ParseAddr(info.Swarm.NodeAddr) // No interface has an invalid address.
	mtu := hostnet.MTU(addr)
	if e.Endpoint.IsSocket() && mtu > 0 && mtu < ethernetMTU {
		driverOptions := map[string]string{mtuOption: strconv.Itoa(mtu)}
		maps.Copy(driverOptions, options.Options)
		options.Options = driverOptions
	}
	return e.Managers.NetworkCreate(ctx, name, options)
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
		if len(left) > 0 {
			continue // The engine would remove the network although stopped containers need it.
		}
		_, err := e.Managers.NetworkRemove(ctx, n.ID, client.NetworkRemoveOptions{})
		if err != nil && !errdefs.IsNotFound(err) && !isInUse(err) {
			return errs.New(errs.Unavailable, "remove network %s: %w", n.Name, err)
		}
	}
	return nil
}

// isInUse reports whether an error means that a network cannot be removed because something uses it. Swarms and engines
// report that with different kinds of errors.
func isInUse(err error) bool {
	return errdefs.IsConflict(err) || errdefs.IsPermissionDenied(err) || errdefs.IsInvalidArgument(err)
}
