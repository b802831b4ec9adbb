package runner

import (
	"fmt"
	"path/filepath"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/plugin/docker/dockerfile"
	"waypoint/runner/plugin/execbuild"
	"waypoint/runner/plugin/external"
	"waypoint/runner/plugin/files"
	"waypoint/runner/plugin/kubernetes"
	"waypoint/runner/plugin/local"
	"waypoint/runner/plugin/noop"
	"waypoint/runner/plugin/pack"
	"waypoint/runner/plugin/registry"
	"waypoint/runner/projectfile"
)

// BuiltIn returns the plugins that every runner has.
func BuiltIn() (*plugin.Table, error) {
	instancesDir, err := local.DefaultStateDir()
	if err != nil {
		return nil, err
	}
	imagesDir, err := stateDir("images")
	if err != nil {
		return nil, err
	}
	images := engine.Images{}
	return &plugin.Table{
		Builders: map[string]plugin.Builder{
			"docker":      dockerfile.Builder{},
			"docker-pull": registry.Pull{Engine: images},
			"docker-ref":  registry.Ref{},
			"exec":        execbuild.Builder{},
			"files":       files.Builder{StateDir: imagesDir, Engine: images},
			"pack":        pack.Builder{Engine: images},
			noopPlugin:    noop.Noop{},
		},
		Registries: map[string]plugin.Registry{
			"docker":   registry.Push{Engine: images},
			noopPlugin: noop.Noop{},
		},
		Platforms: map[string]plugin.Platform{
			"docker":     docker.Platform{},
			"external":   external.Platform{},
			"kubernetes": kubernetes.Platform{},
			"local":      local.New(local.Config{StateDir: instancesDir}),
			noopPlugin:   noop.Noop{},
		},
		Releasers: map[string]plugin.Releaser{
			"kubernetes": kubernetes.Releaser{},
			noopPlugin:   noop.Noop{},
		},
	}, nil
}

// stateDir returns the path of a directory in which the runner keeps files between jobs. These directories are beside
// the directory of the platform "local".
func stateDir(name string) (string, error) {
	ofLocal, err := local.DefaultStateDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(filepath.Dir(ofLocal), name), nil
}

// pluginName returns the name of a stage's plugin. The default is noop.
func pluginName(stage *projectfile.Stage) string {
	if stage == nil || stage.Use == nil {
		return noopPlugin
	}
	return stage.Use.Plugin
}

// findPlugin returns a stage's plugin, using find, and the body for it.
func findPlugin[P any](stage *projectfile.Stage, find func(name string) (P, error)) (P, plugin.Body, error) {
	p, err := find(pluginName(stage))
	if stage == nil || stage.Use == nil {
		return p, nil, err
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", stage.Use.Position(), err)
	}
	return p, stage.Use, err
}
