package docker

import (
	"context"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
	"waypoint/runner/plugin/registry"
)

// swarmImage is the image of a service.
type swarmImage struct {
	*registry.Shared
	offline bool // no registry has it: each engine must have its own
}

// shareImage returns the image of a deployment under a name by which all machines of the swarm get it.
func shareImage(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest) (swarmImage, error) {
	if engine.HasOnlyTag(req.Artifact) {
		return shareTag(ctx, e, req)
	}
	shared, err := share(ctx, req, req.Artifact)
	if i := req.Artifact.Image; err == nil || ctx.Err() != nil || i == nil || !i.Pushed {
		return shared, err
	}
	name, _ := engine.ImageName(req.Artifact) // Plan has checked it
	own, missing := e.Images.Inspect(ctx, name)
	if missing != nil || !registry.ServesLoopback(ctx) {
		return shared, err
	}
	engine.ReportFallback(req.Output, own, err)
	return shareOwn(ctx, req, own)
}

// shareTag is shareImage for an image that is only known by its tag. This engine decides which one that is.
func shareTag(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest) (swarmImage, error) {
	own, pulled, err := e.Images.Refresh(ctx, req.Artifact, req.Output)
	if err != nil {
		// The runner may reach the registry, and the image may be for other machines.
		if shared, other := share(ctx, req, req.Artifact); other == nil {
			fmt.Fprintf(req.Output, "use %s as the runner has read it from its registry: %v\n", req.Artifact.Description, err)
			return shared, nil
		}
		return swarmImage{}, err
	}
	if pulled && mixedSwarm(ctx, e) { // an engine has pulled only its own architecture
		return share(ctx, req, req.Artifact)
	}
	fromRegistry := pulled && !registry.LoginExpires(req.Artifact)
	if req.Entrypoint.Binary != nil || !fromRegistry && registry.ServesLoopback(ctx) {
		if pulled && own.Incomplete {
			return share(ctx, req, req.Artifact)
		}
		return shareOwn(ctx, req, own)
	}
	c := own.Config
	return swarmImage{&registry.Shared{Artifact: req.Artifact, Entrypoint: c.Entrypoint, Command: c.Cmd, Ports: plugin.PortsOf(c.Env, c.ExposedPorts), Volumes: c.Volumes}, !pulled}, nil
}

func share(ctx context.Context, req *plugin.DeployRequest, a *plugin.Artifact) (swarmImage, error) {
	shared, err := registry.Push{Engine: engine.Images{}}.Share(ctx, &plugin.PushRequest{
		App: req.App, Artifact: a, Entrypoint: req.Entrypoint.Binary, Output: req.Output,
	}, req.ID)
	return swarmImage{Shared: shared}, err
}

// shareOwn gives the other machines the image that this engine has.
func shareOwn(ctx context.Context, req *plugin.DeployRequest, own *engine.Image) (swarmImage, error) {
	return share(ctx, req, &plugin.Artifact{Description: req.Artifact.Description, Image: &plugin.Image{Name: own.Name}})
}

// mixedSwarm reports whether the machines have different architectures, or may have.
func mixedSwarm(ctx context.Context, e *engine.Engine) bool {
	nodes, err := e.Managers.NodeList(ctx, client.NodeListOptions{})
	return err != nil || slices.ContainsFunc(nodes.Items, func(n swarm.Node) bool {
		return n.Description.Platform != nodes.Items[0].Description.Platform
	})
}
