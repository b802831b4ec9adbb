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
	Entrypoint, Command []string // the image's ENTRYPOINT and CMD
	Ports               plugin.ImagePorts
	Volumes             map[string]struct{} // the paths of VOLUME
}

// Share returns an artifact's image as all machines of the swarm can pull it. The image is first pushed to the loopback
// registry if it is in no registry, if it lacks the entrypoint that it needs, or if its login expires. Tag is then its
// tag there, and must be the ID of the deployment: the registry keeps the image as long as that deployment exists.
// The request's body is not used.
func (p Push) Share(ctx context.Context, req *plugin.PushRequest, tag string) (*Shared, error) {
	shared := req.Artifact
	inRegistry := shared.Image != nil && shared.Image.Pushed
	lacksEntrypoint := inRegistry && req.Entrypoint != nil && !shared.Image.Entrypoint
	if !inRegistry || lacksEntrypoint || copiesForExpiringLogin(ctx, req) {
		if err := checkLoopback(ctx); err != nil {
			return nil, err
		}
		var err error
		shared, err = p.push(ctx, req, &PushBody{Image: LoopbackAddr + "/" + image.Repository(req.App), Tag: tag})
		if err != nil {
			return nil, err
		}
	}
	content, err := p.fetch(ctx, shared)
	if err != nil {
		return nil, err
	}
	single, err := forThisMachine(content)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read image %s: %w", shared.Description, err)
	}
	config, err := single.ConfigFile()
	if err != nil {
		return nil, errs.New(errs.Unavailable, "read image %s: %w", shared.Description, err)
	}
	return &Shared{
		Artifact:   shared,
		Entrypoint: config.Config.Entrypoint,
		Command:    config.Config.Cmd,
		Ports:      plugin.PortsOf(config.Config.Env, config.Config.ExposedPorts),
		Volumes:    config.Config.Volumes,
	}, nil
}

// copiesForExpiringLogin reports whether an image is to be copied to the loopback registry because its login expires.
// It tells the user about the login, even if there is no such registry.
func copiesForExpiringLogin(ctx context.Context, req *plugin.PushRequest) bool {
	if !LoginExpires(req.Artifact) {
		return false
	}
	if !ServesLoopback(ctx) {
		fmt.Fprintf(req.Output, "the login for %s expires, and then no other machine can take over: "+
			"run \"waypoint runner agent -swarm\" on each\n", req.Artifact.Description)
		return false
	}
	fmt.Fprintf(req.Output,
		"the login for %s expires: the machines get the image from each other\n", req.Artifact.Description)
	return true
}

// ServesLoopback reports whether this machine has a registry at LoopbackAddr.
func ServesLoopback(ctx context.Context) bool { return checkLoopback(ctx) == nil }

// checkLoopback returns an error if nothing serves images on this machine.
func checkLoopback(ctx context.Context) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", LoopbackAddr)
	if err != nil {
		return errs.New(errs.Unavailable,
			`connect to the registry for the machines of the swarm: %w; `+
				`start "waypoint runner agent -swarm" on this machine, or add a registry block`, err)
	}
	return conn.Close()
}
