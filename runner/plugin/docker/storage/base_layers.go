package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/moby/moby/client"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// completeBase gives the engine the layers that it has skipped when it pulled an image: see engine.Image.Incomplete.
// Another pull would skip them again, but the engine stores all layers of an archive.
func completeBase(ctx context.Context, e *engine.Engine, req *Request, base *engine.Image) error {
	given := req.Artifact.Image
	if !base.Incomplete || given == nil || !given.Pushed {
		return nil
	}
	name, _, _ := strings.Cut(given.Name, "@")
	temporary := "waypoint-layers:" + strings.ToLower(req.ID)
	var failures error
	// In containerd's image store, the ID of a pulled image is its digest.
	for _, source := range []string{req.Artifact.Chosen().Source, engine.WithDigest(name, base.ID)} {
		if source == "" {
			continue
		}
		fmt.Fprintf(req.Output, "get the layers of %s that the engine has skipped\n", source)
		pinned := *req.Artifact
		pinned.Image = &plugin.Image{Name: source, Pushed: true, Login: given.Login}
		err := registry.Push{Engine: engine.Images{}}.Load(ctx, &pinned, temporary)
		// The layers stay, because the base refers to them. A failure leaves only an unused image.
		_, _ = e.ImageRemove(context.WithoutCancel(ctx), temporary, client.ImageRemoveOptions{})
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("get the layers that the engine has skipped: %w", err))
		}
		if found, err := e.Images.Inspect(ctx, base.ID); err == nil && !found.Incomplete {
			return nil
		}
	}
	return failures
}
