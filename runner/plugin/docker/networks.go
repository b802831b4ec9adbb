package docker

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// labelNetworkOf is on the containers of an app with network_of. It has the name of the other app.
const labelNetworkOf = "waypoint.network-of"

// segments returns the names of all segments that the app joins instead of the project's common network.
func (t *Tuning) segments() []string { return slices.Concat(t.Segments, t.InternalSegments) }

// isIsolated reports whether no network of the project leads out of it.
func (t *Tuning) isIsolated() bool { return len(t.Segments) == 0 && len(t.InternalSegments) > 0 }

// nameservers returns the addresses in dns. It leaves out those that are invalid.
func (t *Tuning) nameservers() (all []netip.Addr) {
	for _, text := range t.DNS {
		if addr, err := netip.ParseAddr(text); err == nil {
			all = append(all, addr)
		}
	}
	return all
}

// internalNetwork returns the engine's name for an internal segment. It differs from that of an ordinary segment with
// the same name, because the engine cannot change what kind a network is.
func internalNetwork(common, segment string) string {
	return engine.SwarmName(common + "_internal_" + segment)
}

// commonNetwork returns the name of the network that all apps of the project share.
func (b *Body) commonNetwork(app plugin.App) string {
	if b.overlay {
		return engine.OverlayName(app)
	}
	return engine.NetworkName(app)
}

// ownNetworks returns the networks of the project that instances join: the segments, or else the common network. The
// internal ones come last.
func (b *Body) ownNetworks(app plugin.App) []string {
	common := b.commonNetwork(app)
	if len(b.tuning().segments()) == 0 {
		return []string{common}
	}
	var names []string
	for _, segment := range b.Container.Segments {
		names = append(names, engine.SwarmName(common+"_"+segment))
	}
	for _, segment := range b.Container.InternalSegments {
		names = append(names, internalNetwork(common, segment))
	}
	return names
}

// provideOwnNetworks creates those of ownNetworks that are missing.
func (b *Body) provideOwnNetworks(ctx context.Context, e *engine.Engine, app plugin.App) error {
	names := b.ownNetworks(app)
	firstInternal := len(names) - len(b.tuning().InternalSegments)
	for i, name := range names {
		options := client.NetworkCreateOptions{
			Driver:   "bridge",
			Internal: i >= firstInternal || app.InternalNetworks,
			Labels:   engine.WorkspaceLabels(app),
		}
		if b.overlay {
			options.Driver = "overlay"
			options.Attachable = true
		} else if app.InternalNetworks {
			// Even in an internal network, the bridge's own address would lead to the machine's ports.
			options.Options = map[string]string{"com.docker.network.bridge.inhibit_ipv4": "true"}
		}
		if err := e.ProvideNetwork(ctx, name, options); err != nil {
			return err
		}
	}
	return nil
}

// findNetworkOwner returns the ID of the container whose network an app with network_of uses: the first instance of the
// other app's newest version that runs. That version need not be released, because it may become ready only when this
// app listens on its port.
func findNetworkOwner(ctx context.Context, e *engine.Engine, app plugin.App, owner string) (string, error) {
	app.Name = owner
	list, err := e.Containers(ctx, engine.AppLabels(app))
	if err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(c container.Summary) bool {
		return !engine.IsRunning(c) || engine.InstanceNumber(c) != 1
	})
	if len(list) == 0 {
		return "", errs.New(errs.Conflict, `use "docker": network_of: app %s has no running container on %s: `+
			`deploy it first, with standalone = true in its machine block, because a swarm cannot share networks`,
			owner, e.MachineName(ctx))
	}
	version := func(c container.Summary) int {
		n, _ := strconv.Atoi(c.Labels[engine.LabelVersion]) // Each deployment has the label.
		return n
	}
	newest := slices.MaxFunc(list, func(a, b container.Summary) int { return cmp.Compare(version(a), version(b)) })
	if app.Forbids(allowance.MachineAddresses) && !engine.IsConfined(newest.Labels) {
		return "", app.Refuse(allowance.MachineAddresses, "the network of app "+owner+", which reaches the machines")
	}
	return newest.ID, nil
}

// warnOfBorrowers names the apps that use the network of an app's present version, and that the job does not deploy.
func warnOfBorrowers(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest) error {
	labels := engine.WorkspaceLabels(req.App)
	labels[labelNetworkOf] = req.App.Name
	list, err := e.Containers(ctx, labels)
	if err != nil {
		return err
	}
	for _, sibling := range req.Siblings {
		borrows := func(c container.Summary) bool {
			return engine.IsRunning(c) && strings.EqualFold(c.Labels[engine.LabelApp], sibling.App.Name)
		}
		if !sibling.InJob && slices.ContainsFunc(list, borrows) {
			fmt.Fprintf(req.Output, "Warning: app %s loses its network when the present version of %s stops: "+
				"run \"waypoint up -app=%[1]s\" afterward\n", sibling.App.Name, req.App.Name)
		}
	}
	return nil
}
