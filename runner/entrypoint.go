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

// The programs that the runner adds to containers.
const (
	entrypointName = "waypoint-entrypoint"
	supervisorName = "waypoint-member" // it supervises the members of databases
)

// findEntrypoint returns the absolute path of the entrypoint for an operating system and architecture.
func (c Config) findEntrypoint(system, arch string) (string, error) {
	path := c.EntrypointBinary
	if path == "" {
		return findProgram(entrypointName, system, arch)
	}
	if !isNative(system, arch) {
		path = filepath.Join(filepath.Dir(path), entrypointName+"-"+system+"-"+arch)
	}
	if _, err := os.Stat(path); err != nil {
		return "", errs.New(errs.Invalid, "find the entrypoint: %w", err)
	}
	return filepath.Abs(path)
}

// findSupervisor returns the absolute path of the supervisor for an operating system and architecture. If the user has
// named an entrypoint, it looks beside that entrypoint first.
func (c Config) findSupervisor(system, arch string) (string, error) {
	if c.EntrypointBinary == "" {
		return findProgram(supervisorName, system, arch)
	}
	return findProgram(supervisorName, system, arch, filepath.Dir(c.EntrypointBinary))
}

// findProgram looks for a program in some directories, then beside the program waypoint, and then in PATH. A release
// has the program for its own platform under the plain name, and the others with a suffix such as "-linux-arm64".
func findProgram(program, system, arch string, dirs ...string) (string, error) {
	names := []string{program + "-" + system + "-" + arch}
	if isNative(system, arch) {
		names = []string{program, names[0]}
	}
	if self, err := os.Executable(); err == nil {
		dirs = append(dirs, filepath.Dir(self))
	}
	for _, dir := range dirs {
		for _, name := range names {
			path := filepath.Join(dir, name)
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
				return filepath.Abs(path)
			}
		}
	}
	path, err := exec.LookPath(names[0])
	if err != nil {
		return "", errs.New(errs.Invalid, "%s not found next to this program or in PATH: %w", names[0], err)
	}
	return filepath.Abs(path)
}

func isNative(system, arch string) bool { return system == runtime.GOOS && arch == runtime.GOARCH }
