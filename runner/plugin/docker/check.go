package docker

import (
	"path"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Check implements plugin.Checker.
func (b *Body) Check(req *plugin.CheckRequest) error {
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
		if !slices.ContainsFunc(b.Volumes, writes) {
			return errs.New(errs.Invalid, `use "docker": app %s writes to no volume %q: `+
				`name one of "volumes" in its backup block`, req.App.Name, name)
		}
	}
	return nil
}

// MayMount implements plugin.Mounter.
func (b *Body) MayMount(req *plugin.CheckRequest, projectDir, volume string) bool {
	if !req.Knows("volumes", "binds", "keep_image_volumes") {
		return true
	}
	// Which volumes an image has is not known before it is built, but their names begin with that of the app.
	if b.KeepImageVolumes && strings.HasPrefix(volume, notInName.ReplaceAllString(req.App.Name+"/", "-")) {
		return true
	}
	for _, bind := range projectBinds(req.App, projectDir, b.Binds) {
		for dir := bind.path; bind.canBeVolume() && dir != "."; dir = path.Dir(dir) {
			if directoryVolume(dir) == volume {
				return true
			}
		}
	}
	return slices.ContainsFunc(b.Volumes, func(text string) bool { return strings.HasPrefix(text, volume+":") })
}
