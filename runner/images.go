package runner

import (
	"context"

	"waypoint/runner/engine"
	"waypoint/runner/images"
)

// openImages opens the registry for the Docker engine of this machine, if the runner is to have a registry. The
// returned function serves until its context ends.
func (r *Runner) openImages() (serve func(context.Context) error, err error) {
	if !r.config.ServeImages {
		return func(context.Context) error { return nil }, nil
	}
	dir, err := stateDir("registry")
	if err != nil {
		return nil, err
	}
	r.registry, err = images.New(images.Config{
		Dir:    dir,
		Conn:   r.config.Client.Conn(),
		Logger: r.config.Logger.Named("images"),
		Engine: engine.Images{},
	})
	if err != nil {
		return nil, err
	}
	return r.registry.Run, nil
}

// prefetchImages runs engine.PrefetchImages once the runner has attached, because the images come through the cluster.
func (r *Runner) prefetchImages(ctx context.Context) {
	if !r.awaitAttached(ctx) {
		return
	}
	engine.PrefetchImages(ctx, func(image string, err error) {
		r.config.Logger.Warn("cannot pull an image that this machine needs for a takeover, retrying",
			"image", image, "error", err)
	})
}
