package registry

import (
	"context"
	"fmt"
	"net"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// LoopbackAddr is the address of the registry that each runner of a swarm serves on its machine.
// Docker engines trust loopback addresses without TLS. It is part of the images' names, so it is
// the same on all machines.
const LoopbackAddr = "127.0.0.1:9705"

// Shared is an image in a registry that all machines of a swarm can reach.
type Shared struct {
	*plugin.Artifact
	Entrypoint, Command []string // ENTRYPOINT and CMD
	Ports               plugin.ImagePorts
	Volumes             map[string]struct{} // the paths of VOLUME
}

// Share returns the image of an artifact from a registry. If it is in none, lacks the entrypoint that it needs, or
// has a login that expires, it is first pushed to the loopback registry with this tag: the ID of the deployment, as long
// as which the registry keeps it. The request's body is not used.
func (p Push) Share(ctx context.Context, req *plugin.PushRequest, tag string) (*Shared, error) {
	made := req.Artifact
	if i := made.Image; i == nil || !i.Pushed || req.Entrypoint != nil && !i.Entrypoint || outlastsLogin(ctx, req) {
		if err := checkLoopback(ctx); err != nil {
			return nil, err
		}
		var err error
		made, err = p.push(ctx, req, &PushBody{Image: LoopbackAddr + "/" + image.Repository(req.App), Tag: tag})
		if err != nil {
			return nil, err
		}
	}
	content, err := p.fetch(ctx, made)
	if err != nil {
		return nil, err
	}
	one, err := forThisMachine(content)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read image %s: %w", made.Description, err)
	}
	config, err := one.ConfigFile()
	if err != nil {
		return nil, errs.New(errs.Unavailable, "read image %s: %w", made.Description, err)
	}
	c := config.Config
	return &Shared{Artifact: made, Entrypoint: c.Entrypoint, Command: c.Cmd, Ports: plugin.PortsOf(c.Env, c.ExposedPorts), Volumes: c.Volumes}, nil
}

// outlastsLogin reports whether an image is to be copied because its login expires, and says so.
func outlastsLogin(ctx context.Context, req *plugin.PushRequest) bool {
	if !LoginExpires(req.Artifact) {
		return false
	}
	if !ServesLoopback(ctx) {
		fmt.Fprintf(req.Output, "the login for %s expires, and then no other machine can take over: run \"waypoint runner agent -swarm\" on each\n", req.Artifact.Description)
		return false
	}
	fmt.Fprintf(req.Output, "the login for %s expires: the machines get the image from each other\n", req.Artifact.Description)
	return true
}

// ServesLoopback reports whether this machine has a registry at LoopbackAddr.
func ServesLoopback(ctx context.Context) bool { return checkLoopback(ctx) == nil }

// checkLoopback returns an error if nothing serves images on this machine.
func checkLoopback(ctx context.Context) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", LoopbackAddr)
	if err != nil {
		return errs.New(errs.Unavailable, `connect to the registry for the machines of the swarm: %w; start "waypoint runner agent -swarm" on this machine, or add a registry block`, err)
	}
	return conn.Close()
}
