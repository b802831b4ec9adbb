package runner

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// entrypoint returns the function that finds the entrypoint for an app, or nil if the app runs without the entrypoint.
func (c Config) entrypoint(app *projectfile.App) plugin.Binary {
	if app.NoEntrypoint {
		return nil
	}
	return c.findEntrypoint
}

const entrypointName = "waypoint-entrypoint"

// findEntrypoint returns the absolute path of the entrypoint for an operating system and architecture. A release has
// all entrypoints beside the program waypoint: the entrypoint for its own platform under the plain name, and the others
// with a suffix such as "-linux-arm64".
func (c Config) findEntrypoint(system, arch string) (string, error) {
	name := entrypointName + "-" + system + "-" + arch
	native := system == runtime.GOOS && arch == runtime.GOARCH
	if path := c.EntrypointBinary; path != "" {
		if !native {
			path = filepath.Join(filepath.Dir(path), name)
		}
		if _, err := os.Stat(path); err != nil {
			return "", errs.New(errs.Invalid, "find the entrypoint: %w", err)
		}
		return filepath.Abs(path)
	}
	names := []string{name}
	if native {
		names = []string{entrypointName, name}
	}
	if self, err := os.Executable(); err == nil {
		for _, name := range names {
			path := filepath.Join(filepath.Dir(self), name)
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
				return path, nil
			}
		}
	}
	path, err := exec.LookPath(names[0])
	if err != nil {
		return "", errs.New(errs.Invalid, "%s not found next to this program or in PATH: %w", names[0], err)
	}
	return filepath.Abs(path)
}
