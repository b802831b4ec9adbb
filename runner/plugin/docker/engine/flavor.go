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
	version    string
	Podman     bool
	Rootless   bool
	Desktop    bool // in a virtual machine of Docker Desktop
	remote     bool // it is reached at another machine's address
	Containerd bool // it has containerd's image store, the default since Docker 29
}

// Flavor asks the engine what it is.
func (e *Engine) Flavor(ctx context.Context) (Flavor, error) {
	settings, err := e.Settings(ctx)
	if err != nil {
		return Flavor{}, err
	}
	version, err := e.ServerVersion(ctx, client.ServerVersionOptions{})
	if err != nil {
		return Flavor{}, errs.New(errs.Unavailable, "ask the Docker engine for its version: %w", err)
	}
	at, err := url.Parse(e.Endpoint.Host)
	return Flavor{
		version:    settings.ServerVersion,
		Podman:     slices.ContainsFunc(version.Components, func(c system.ComponentVersion) bool { return c.Name == "Podman Engine" }),
		Rootless:   slices.Contains(settings.SecurityOptions, "name=rootless"),
		Desktop:    strings.HasPrefix(settings.OperatingSystem, "Docker Desktop"),
		remote:     err == nil && at.Scheme == "tcp" && !slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, at.Hostname()),
		Containerd: slices.Contains(settings.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"}),
	}, nil
}

// CheckHostNetwork returns an error if containers in the engine's host network cannot reach servers at loopback addresses.
// Where that depends on what the engine does not tell, it says what to set.
func (e *Engine) CheckHostNetwork(ctx context.Context, output io.Writer) error {
	f, err := e.Flavor(ctx)
	switch {
	case err != nil:
		return err
	case f.Rootless && !f.Podman && versions.LessThan(f.version, "29.5"): // since then it shares the user's network
		return errs.New(errs.Invalid, "the servers have only loopback addresses, which containers of rootless Docker %s cannot reach: %s, or upgrade to Docker 29.5",
			f.version, AddrRemedy)
	case f.Desktop:
		fmt.Fprintf(output, "Docker Desktop must have host networking enabled (Settings > Resources > Network); otherwise %s\n", AddrRemedy)
	case f.remote:
		fmt.Fprintf(output, "the servers must run on the machine of the engine at %s; otherwise %s\n", e.Endpoint.Host, AddrRemedy)
	}
	return nil
}

// AddrRemedy says what to do about servers with loopback addresses.
const AddrRemedy = "start the servers with an address that containers can reach (waypoint server run -addr=ADDRESS:9701)"
