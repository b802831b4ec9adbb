package docker

import (
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Check implements plugin.Checker.
func (b *Body) Check(req *plugin.CheckRequest) error {
	if !req.Knows("volumes", "volume_subpaths") {
		b.VolumeSubpaths = nil // They can only be checked together.
	}
	if err := b.complete(req.App, req.Port); err != nil {
		return err
	}
	if req.LacksImage() {
		return errs.New(errs.Invalid,
			`use "docker": the build makes no container image: use "docker" in the build block too`)
	}
	if !req.Knows("volumes") {
		return nil
	}
	for _, name := range req.BackedUp {
		writes := func(text string) bool { return strings.HasPrefix(text, name+":") && !strings.HasSuffix(text, ":ro") }
		names := func(text string) bool { return strings.HasPrefix(text, name+":") }
		isDerived := !slices.ContainsFunc(b.Volumes, names) && b.MayMount(req, req.ProjectDir, name)
		if !slices.ContainsFunc(b.Volumes, writes) && !isDerived {
			return errs.New(errs.Invalid, `use "docker": app %s writes to no volume %q: `+
				`name one of "volumes" in its backup block, or a directory's volume such as "dir-data" for ./data`, req.App.Name, name)
		}
	}
	return nil
}

// MayMount implements plugin.Mounter.
func (b *Body) MayMount(req *plugin.CheckRequest, projectDir, volume string) bool {
	if !req.Knows("volumes", "binds", "keep_image_volumes") {
		return true
	}
	return b.spec().MayMount(req.App, projectDir, volume)
}
