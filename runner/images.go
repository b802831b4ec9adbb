package runner

import (
	"context"
	"path/filepath"

	"waypoint/runner/images"
	"waypoint/runner/plugin/docker/engine"
	"waypoint/runner/plugin/local"
)

// openImages opens the registry for the Docker engine of this machine, if there is to be one. Serve runs
// until its context ends.
func (r *Runner) openImages() (serve func(context.Context) error, err error) {
	if !r.config.ServeImages {
		return func(context.Context) error { return nil }, nil
	}
	state, err := local.DefaultStateDir()
	if err != nil {
		return nil, err
	}
	registry, err := images.New(images.Config{
		Dir: filepath.Join(filepath.Dir(state), "registry"), Conn: r.config.Client.Conn(), Logger: r.config.Logger.Named("images"),
		Engine: engine.Images{},
	})
	if err != nil {
		return nil, err
	}
	return registry.Run, nil
}
