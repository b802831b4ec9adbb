package docker

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"waypoint/errs"
)

// flavor is how an engine differs from a Docker engine that root runs on this machine.
type flavor struct {
	version    string
	podman     bool
	rootless   bool
	desktop    bool // in a virtual machine of Docker Desktop
	remote     bool // it is reached at another machine's address
	containerd bool // it has containerd's image store, the default since Docker 29
}

// flavor asks the engine what it is.
func (e *engine) flavor(ctx context.Context) (flavor, error) {
	settings, err := e.settings(ctx)
	if err != nil {
		return flavor{}, err
	}
	version, err := e.ServerVersion(ctx, client.ServerVersionOptions{})
	if err != nil {
		return flavor{}, errs.New(errs.Unavailable, "ask the Docker engine for its version: %w", err)
	}
	at, err := url.Parse(e.at.host)
	return flavor{
		version:    settings.ServerVersion,
		podman:     slices.ContainsFunc(version.Components, func(c system.ComponentVersion) bool { return c.Name == "Podman Engine" }),
		rootless:   slices.Contains(settings.SecurityOptions, "name=rootless"),
		desktop:    strings.HasPrefix(settings.OperatingSystem, "Docker Desktop"),
		remote:     err == nil && at.Scheme == "tcp" && !slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, at.Hostname()),
		containerd: slices.Contains(settings.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"}),
	}, nil
}

// noSwarm says why the engine cannot be a machine of a swarm; "" if it can.
func (f flavor) noSwarm() string {
	switch {
	case f.podman:
		return "Podman has no swarm mode"
	case f.rootless:
		return "rootless Docker has no overlay networks"
	case f.desktop:
		return "other machines cannot reach Docker Desktop"
	}
	return ""
}

// checkHostNetwork returns an error if containers in the engine's host network cannot reach servers at loopback addresses.
// Where that depends on what the engine does not tell, it says what to set.
func (e *engine) checkHostNetwork(ctx context.Context, output io.Writer) error {
	f, err := e.flavor(ctx)
	switch {
	case err != nil:
		return err
	case f.rootless && !f.podman && versions.LessThan(f.version, "29.5"): // since then it shares the user's network
		return errs.New(errs.Invalid, "the servers have only loopback addresses, which containers of rootless Docker %s cannot reach: %s, or upgrade to Docker 29.5",
			f.version, addrRemedy)
	case f.desktop:
		fmt.Fprintf(output, "Docker Desktop must have host networking enabled (Settings > Resources > Network); otherwise %s\n", addrRemedy)
	case f.remote:
		fmt.Fprintf(output, "the servers must run on the machine of the engine at %s; otherwise %s\n", e.at.host, addrRemedy)
	}
	return nil
}
