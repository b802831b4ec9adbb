package docker

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"waypoint/runner/plugin/docker/engine"
)

// location is a volume or directory that a program writes to. The same files can have several names: a path can be spelled
// in many ways, and a volume is a directory too.
type location struct {
	name     string // as in labelExclusive: "volume shop_data", "directory /srv/db"
	path     string // on the machine, without symbolic links; empty: unknown
	byUser   bool   // the user has chosen the path, not the engine
	target   string // in the container
	external bool   // it is the volume of somebody else
}

// writtenLocations returns where a program with these mounts writes. Labels are those of the program.
func writtenLocations(i *engine.Inventory, mounts []mount.Mount, labels map[string]string) []location {
	var all []location
	for _, m := range mounts {
		names := written([]mount.Mount{m})
		if len(names) == 0 {
			continue
		}
		l := location{name: names[0], path: m.Source, byUser: true, target: m.Target}
		if m.Type == mount.TypeVolume {
			v := i.Volumes[m.Source]
			l.path, l.byUser = v.Mountpoint, false
			if strings.Contains(v.Options["o"], "bind") {
				l.path, l.byUser = v.Options["device"], true
			}
			l.external = slices.Contains(strings.Split(labels[labelExternal], ","), m.Source)
		}
		l.path = canonicalPath(l.path)
		all = append(all, l)
	}
	return all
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

// same reports whether both are the same volume or directory.
func (l location) same(other location) bool {
	return l.name == other.name || l.path != "" && l.path == other.path
}

// overlaps is like same, but is also true if one is a directory inside of the other.
func (l location) overlaps(other location) bool {
	return l.same(other) || l.byUser && other.byUser && (within(l.path, other.path) || within(other.path, l.path))
}
