package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/storage"
	"waypoint/runner/plugin/registry"
)

// largeImage is the size from which an image is worth another request to its registry, which may count that as a pull.
const largeImage = 64 << 20

// swarmImage is the image of a service.
type swarmImage struct {
	*registry.Shared
	offline bool // no registry has the image, so each engine must have its own copy
}

// shareImage returns the image of a deployment under a name by which all machines of the swarm get it.
func shareImage(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body) (swarmImage, error) {
	if req.Prepared != nil {
		return shareArtifact(ctx, req, req.Prepared)
	}
	needsLinks := len(body.spec().LinkedFiles(req)) > 0
	if needsLinks || body.spec().NeedsBaking() || len(req.Artifact.Chosen().Paths) > 0 {
		var shared swarmImage
		err := storage.Bake(ctx, e, storageRequest(req, body), func(baked *engine.Image) (err error) {
			shared, err = shareOwn(ctx, req, baked)
			return err
		})
		return shared, err
	}
	if engine.HasOnlyTag(req.Artifact) {
		return shareTag(ctx, e, req)
	}
	if renamed := e.Images.Renamed(ctx, req.Artifact); renamed != nil {
		return shareOwn(ctx, req, renamed)
	}
	shared, err := shareArtifact(ctx, req, req.Artifact)
	isInRegistry := req.Artifact.Image != nil && req.Artifact.Image.Pushed
	if err == nil || ctx.Err() != nil || !isInRegistry {
		return shared, err
	}
	// The registry has failed, but this engine may have a copy that the runners' registries can pass on.
	name, _ := engine.ImageName(req.Artifact) // Plan has checked the name.
	own, inspectErr := e.Images.Inspect(ctx, name)
	if inspectErr != nil || !registry.ServesLoopback(ctx) {
		return shared, err
	}
	engine.ReportFallback(req.Output, own, err)
	return shareOwn(ctx, req, own)
}

// shareTag is shareImage for an image that is known only by its tag. This engine decides which image the tag means.
func shareTag(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest) (swarmImage, error) {
	own, pulled, err := e.Images.Refresh(ctx, req.Artifact, req.Output)
	chosen := req.Artifact.Chosen()
	source := req.Artifact
	if _, digest, ok := strings.Cut(chosen.Source, "@"); ok {
		pinned := *source
		pinned.Image = &plugin.Image{Name: chosen.Source, Digest: digest, Pushed: true, Login: source.Image.Login}
		source = &pinned
	}
	if err != nil && chosen.ID != "" {
		return swarmImage{}, err
	}
	if err != nil {
		// The runner may reach a registry that the engine does not, and the image may be only for other machines.
		shared, shareErr := shareArtifact(ctx, req, req.Artifact)
		if shareErr != nil {
			return swarmImage{}, err
		}
		fmt.Fprintf(req.Output, "use %s as the runner has read it from its registry: %v\n",
			req.Artifact.Description, err)
		return shared, nil
	}
	if chosen.InCluster {
		return shareArtifact(ctx, req, source)
	}
	inRegistry := pulled || chosen.Source != ""
	if inRegistry && isMixedSwarm(ctx, e) {
		// The engine has pulled the image only for its own architecture.
		shared, err := shareArtifact(ctx, req, source)
		if err == nil || pulled {
			return shared, err
		}
		engine.ReportFallback(req.Output, own, err)
	}
	othersCanPull := pulled && !registry.LoginExpires(req.Artifact)
	needsEntrypointLayer := req.Entrypoint.Binary != nil
	if needsEntrypointLayer || (!othersCanPull && registry.ServesLoopback(ctx)) {
		if inRegistry && own.Incomplete {
			return shareArtifact(ctx, req, source) // The engine cannot save its copy.
		}
		return sharePulled(ctx, req, own)
	}
	if !inRegistry && own.Name != source.Image.Name {
		source = &plugin.Artifact{Image: &plugin.Image{Name: own.ID}} // The tag has moved on.
	}
	unchanged := &registry.Shared{
		Artifact:   source,
		Entrypoint: own.Config.Entrypoint,
		Command:    own.Config.Cmd,
		Ports:      plugin.PortsOf(own.Config.Env, own.Config.ExposedPorts),
		Volumes:    own.Config.Volumes,
	}
	return swarmImage{Shared: unchanged, offline: !pulled}, nil
}

// shareArtifact makes an artifact's image available to all machines, with the entrypoint if the deployment has one.
func shareArtifact(ctx context.Context, req *plugin.DeployRequest, a *plugin.Artifact) (swarmImage, error) {
	push := &plugin.PushRequest{App: req.App, Artifact: a, Entrypoint: req.Entrypoint.Binary, Output: req.Output}
	shared, err := registry.Push{Engine: engine.Images{}}.Share(ctx, push, req.ID)
	return swarmImage{Shared: shared}, err
}

// sharePulled is shareOwn for an image that the engine may have pulled. The layers of a large one are copied as its
// registry has them, because an export reads and compresses all of them, also those that the machines have already.
func sharePulled(ctx context.Context, req *plugin.DeployRequest, own *engine.Image) (swarmImage, error) {
	tag := req.Artifact.Image
	digest := own.DigestIn(tag.Name)
	if digest == "" || own.Size < largeImage || req.Entrypoint.Binary == nil {
		return shareOwn(ctx, req, own)
	}

	pinned := *req.Artifact
	pinned.Image = &plugin.Image{Name: engine.WithDigest(tag.Name, digest), Digest: digest, Pushed: true, Login: tag.Login}
	push := &plugin.PushRequest{App: req.App, Artifact: &pinned, Entrypoint: req.Entrypoint.Binary, Output: req.Output}
	shared, err := registry.Push{Engine: engine.Images{}, OnePlatform: true}.Share(ctx, push, req.ID)
	if err == nil || ctx.Err() != nil {
		return swarmImage{Shared: shared}, err
	}
	engine.ReportFallback(req.Output, own, err)
	return shareOwn(ctx, req, own)
}

// shareOwn gives the other machines the image that this engine has.
func shareOwn(ctx context.Context, req *plugin.DeployRequest, own *engine.Image) (swarmImage, error) {
	local := &plugin.Artifact{Description: req.Artifact.Description, Image: &plugin.Image{Name: own.Name}}
	return shareArtifact(ctx, req, local)
}

// isMixedSwarm reports whether the machines have different architectures. In doubt it returns true.
func isMixedSwarm(ctx context.Context, e *engine.Engine) bool {
	nodes, err := e.Managers.Nodes(ctx)
	return err != nil || slices.ContainsFunc(nodes, func(n swarm.Node) bool {
		return n.Description.Platform != nodes[0].Description.Platform
	})
}
