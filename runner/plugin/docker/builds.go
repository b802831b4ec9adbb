package docker

import (
	"context"
	"fmt"
	"io"

	"github.com/moby/moby/client"

	"waypoint/runner/plugin"
)

// Connect returns a client of the engine, for builders that run containers. The caller closes it.
func (Images) Connect(ctx context.Context) (*client.Client, error) {
	e, err := Connect(ctx)
	if err != nil {
		return nil, err
	}
	return e.Client, nil
}

// InRegistry reports whether the registry in an image's name is known to have the image that the engine has by that name.
func (Images) InRegistry(ctx context.Context, name string) bool {
	e, err := Connect(ctx)
	if err != nil {
		return false
	}
	defer e.Close()
	found, err := e.Images.Inspect(ctx, name)
	return err == nil && e.Images.inRegistry(ctx, found, &plugin.Artifact{})
}

// Prune removes old images of an app, as after a build of a Dockerfile.
func (Images) Prune(ctx context.Context, app plugin.App, output io.Writer) {
	e, err := Connect(ctx)
	if err != nil {
		fmt.Fprintf(output, "old images stay: %v\n", err)
		return
	}
	defer e.Close()
	e.Images.Prune(ctx, app, output)
}
