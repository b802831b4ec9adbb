package storage

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"waypoint/runner/engine"
)

// location is a volume or directory that a program writes to. The same files can have several names: a path can be
// spelled in many ways, and a volume is a directory too.
type location struct {
	name     string // the name in the form of engine.LabelExclusive: "volume shop_data", "directory /srv/db"
	path     string // the path on the machine, without symbolic links; empty if it is unknown
	byUser   bool   // the path was chosen by the user, and not by the engine
	target   string // the path in the container
	external bool   // the program has the volume from external_volumes
}

// writtenLocations returns the locations that a program with these mounts and labels writes to.
func writtenLocations(i *engine.Inventory, mounts []mount.Mount, labels map[string]string) []location {
	var all []location
	for _, m := range mounts {
		names := Written([]mount.Mount{m})
		if len(names) == 0 {
			continue
		}
		l := location{name: names[0], path: m.Source, byUser: true, target: m.Target}
		if m.Type == mount.TypeVolume {
			v := i.Volumes[m.Source]
			// A volume with the option "bind" is another name for a directory that the user has chosen.
			l.byUser = strings.Contains(v.Options["o"], "bind")
			l.path = v.Mountpoint
			if l.byUser {
				l.path = v.Options["device"]
			}
			l.external = hasExternalVolume(labels, m.Source)
		}
		l.path = canonicalPath(l.path)
		if id, dir := engine.CopiesOf(m); id != "" {
			// The directory is not resolved, because it must be the same whichever machine looks at it.
			l.path = dir
			l.byUser = true
		}
		all = append(all, l)
	}
	return all
}

// hasExternalVolume reports whether the container or service with these labels has a volume from external_volumes.
func hasExternalVolume(labels map[string]string, volume string) bool {
	return slices.Contains(strings.Split(labels[LabelExternal], ","), volume)
}

// canonicalPath resolves the symbolic links in a path, as far as it exists on this machine.
func canonicalPath(path string) string {
	if !filepath.IsAbs(path) {
		return ""
	}
	path = filepath.Clean(path)
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(canonicalPath(parent), filepath.Base(path))
	}
	return path
}

// isSame reports whether both locations are the same volume or directory.
func (l location) isSame(other location) bool {
	samePath := l.path != "" && l.path == other.path
	return samePath || l.name == other.name
}

// overlaps reports whether both locations are the same, or are directories that the user has chosen and one of them
// contains the other.
func (l location) overlaps(other location) bool {
	if l.isSame(other) {
		return true
	}
	nested := isWithin(l.path, other.path) || isWithin(other.path, l.path)
	return nested && l.byUser && other.byUser
}

// Written returns the volumes and directories that instances with these mounts write to, such as "volume data".
// It leaves out single files and sockets.
func Written(mounts []mount.Mount) []string {
	var all []string
	for _, m := range mounts {
		switch {
		case m.ReadOnly || m.Target == engine.FilesMount().Target:
		case m.Type == mount.TypeVolume:
			all = append(all, "volume "+m.Source)
		case m.Type == mount.TypeBind && isDirectory(m.Source):
			all = append(all, "directory "+m.Source)
		}
	}
	return all
}

// isDirectory reports whether a path is a directory. A path that this machine does not have counts as a directory,
// because the engine may be on another machine.
func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err != nil || info.IsDir()
}

// isWithin reports whether a path is the directory or is below it.
func isWithin(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}
