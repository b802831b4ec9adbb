package builds

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"waypoint/internal/buildstep"
	"waypoint/machine/cgroup"
)

// read returns the content of a cgroup's file, or "" if it is gone.
func read(dir, file string) string {
	text, _ := os.ReadFile(filepath.Join(dir, file))
	return strings.TrimSpace(string(text))
}

// set writes to a file of a cgroup, if the cgroup still exists and has that file. It does not repeat a value, because
// writing a quota of CPU refills it.
func set(dir, file, value string) error {
	if read(dir, file) == value {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return unlessGone(err)
	}
	defer f.Close()
	_, err = f.WriteString(value)
	return unlessGone(err)
}

// unlessGone returns nil for the errors that say that a cgroup or a process does not exist.
func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) || errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// groupAt returns the group in a directory of any hierarchy, and whether that group has processes.
func groupAt(dir string) (cgroup.Group, bool) {
	for _, pid := range buildstep.Processes(dir) {
		// A process that is exiting can show another group.
		if group := cgroup.Of(pid); group != "" && strings.HasSuffix(dir, string(group)) {
			return group, true
		}
	}
	return "", false
}
