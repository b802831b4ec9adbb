package engine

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

// Flavor is how an engine differs from a Docker engine that root runs on this machine.
type Flavor struct {
	Podman     bool
	Rootless   bool
	Desktop    bool // the engine runs in a virtual machine of Docker Desktop
	Containerd bool // the engine has containerd's image store, the default since Docker 29

	version string // the engine's release, such as "28.5.2"
	remote  bool   // the engine is reached at another machine's address
}

// Flavor asks the engine what kind of engine it is.
func (e *Engine) Flavor(ctx context.Context) (Flavor, error) {
	settings, err := e.Settings(ctx)
	if err != nil {
		return Flavor{}, err
	}
	version, err := e.ServerVersion(ctx, client.ServerVersionOptions{})
	if err != nil {
		return Flavor{}, errs.New(errs.Unavailable, "ask the Docker engine for its version: %w", err)
	}
	isPodman := func(c system.ComponentVersion) bool { return c.Name == "Podman Engine" }
	return Flavor{
		Podman:     slices.ContainsFunc(version.Components, isPodman),
		Rootless:   slices.Contains(settings.SecurityOptions, "name=rootless"),
		Desktop:    strings.HasPrefix(settings.OperatingSystem, "Docker Desktop"),
		Containerd: slices.Contains(settings.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"}),
		version:    settings.ServerVersion,
		remote:     isRemote(e.Endpoint.Host),
	}, nil
}

// isRemote reports whether the address of an engine is on another machine.
func isRemote(host string) bool {
	address, err := url.Parse(host)
	if err != nil || address.Scheme != "tcp" {
		return false
	}
	return !slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, address.Hostname())
}

// CheckHostNetwork returns an error if containers in the engine's host network cannot reach servers at loopback
// addresses. If the answer depends on a setting that the engine does not reveal, it prints what the user must set.
func (e *Engine) CheckHostNetwork(ctx context.Context, output io.Writer) error {
	f, err := e.Flavor(ctx)
	if err != nil {
		return err
	}
	switch {
	case f.Rootless && !f.Podman && versions.LessThan(f.version, "29.5"):
		// Only since release 29.5 is the host network of rootless Docker the user's own network.
		return errs.New(errs.Invalid, "the servers have only loopback addresses, which containers of "+
			"rootless Docker %s cannot reach: %s, or upgrade to Docker 29.5", f.version, AddrRemedy)
	case f.Desktop:
		fmt.Fprintf(output, "Docker Desktop must have host networking enabled (Settings > Resources > Network); "+
			"otherwise %s\n", AddrRemedy)
	case f.remote:
		fmt.Fprintf(output, "the servers must run on the machine of the engine at %s; otherwise %s\n",
			e.Endpoint.Host, AddrRemedy)
	}
	return nil
}

// AddrRemedy says what to do about servers with loopback addresses.
const AddrRemedy = "start the servers with an address that containers can reach " +
	"(waypoint server run -addr=ADDRESS:9701)"
