package storage

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"waypoint/errs"
	"waypoint/runner/engine"
)

// applySubpaths checks Spec.Subpaths, and limits those mounts to them that the plan has given a volume with copies.
func (s Spec) applySubpaths(volumes []mount.Mount) error {
	for _, target := range slices.Sorted(maps.Keys(s.Subpaths)) {
		subpath := path.Clean(s.Subpaths[target])
		at := slices.IndexFunc(volumes, func(m mount.Mount) bool { return m.Target == target })
		switch {
		case at < 0:
			return errs.New(errs.Invalid,
				`use "docker": volume_subpaths: no entry of volumes has the path %q: add "NAME:%[1]s" there`, target)
		case subpath == "." || !filepath.IsLocal(subpath) || strings.ContainsRune(subpath, 0):
			return errs.New(errs.Invalid, `use "docker": volume_subpaths: %q is not inside the volume: `+
				`write a relative path such as "db/users.db"`, s.Subpaths[target])
		case hasCopies(volumes[at]):
			volumes[at] = engine.WithSubpath(volumes[at], subpath)
		}
	}
	return nil
}

// checkSubpath refuses a subpath of a plain volume, where nothing keeps an app's link from leading to the machine.
func (s Spec) checkSubpath(v usedVolume, target string) error {
	if s.Subpaths[target] == "" || v.HasCopies() || v.getsCopies {
		return nil
	}
	return errs.New(errs.Invalid, "the subpath %q needs a volume with copies, and %s is a plain one: "+
		`give it copies (see "waypoint help volumes"), or mount the whole volume at a directory`, s.Subpaths[target], v.Name)
}
