package pack

import (
	"maps"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// Check implements plugin.Checker.
func (b *Body) Check(*plugin.CheckRequest) error {
	for _, image := range []string{b.Builder, b.RunImage} {
		if err := registry.CheckName("pack", image); image != "" && err != nil {
			return err
		}
	}
	return checkNames(b.StaticEnvironment)
}

// Produces implements plugin.Producer.
func (*Body) Produces(*plugin.CheckRequest) plugin.ArtifactKind { return plugin.ImageArtifact }

// checkNames checks the names of variables for buildpacks. Each name becomes the name of a file.
func checkNames(env map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/=\x00") {
			return errs.New(errs.Invalid, `use "pack": %q cannot be the name of a variable: `+
				`correct static_environment or %s`, name, descriptorFile)
		}
	}
	return nil
}

// Confine implements plugin.Confinable. The paths of buildpacks are checked when they are opened.
func (*Body) Confine(app plugin.App) error {
	descriptor := descriptorFile
	return app.ConfinePath(&descriptor)
}

// Admit implements plugin.Confinable. Confine only checks paths.
func (b *Body) Admit(app plugin.App) error { return b.Confine(app) }
