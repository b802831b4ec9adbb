package runner

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"waypoint/errs"
)

const supervisorName = "waypoint-member"

// findSupervisor returns the path of the program that supervises the members of databases, for an operating system and
// architecture. Releases name it as they name the entrypoint: see findEntrypoint.
func (c Config) findSupervisor(system, arch string) (string, error) {
	names := []string{supervisorName + "-" + system + "-" + arch}
	if system == runtime.GOOS && arch == runtime.GOARCH {
		names = []string{supervisorName, names[0]}
	}
	var dirs []string
	if c.EntrypointBinary != "" {
		dirs = append(dirs, filepath.Dir(c.EntrypointBinary))
	}
	if self, err := os.Executable(); err == nil {
		dirs = append(dirs, filepath.Dir(self))
	}
	for _, dir := range dirs {
		for _, name := range names {
			path := filepath.Join(dir, name)
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
				return path, nil
			}
		}
	}
	path, err := exec.LookPath(names[0])
	if err != nil {
		return "", errs.New(errs.Invalid, "%s not found next to this program or in PATH: copy it there from the release", names[0])
	}
	return path, nil
}
