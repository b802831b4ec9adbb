package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Admit refuses the mounts that need an allowance which the app's job is forbidden.
func (s Spec) Admit(app plugin.App) error {
	var found []error
	for _, text := range slices.Concat(s.Volumes, s.ExternalVolumes) {
		// A swarm would expand the template after the owner of the name has been checked.
		if name, _, _ := strings.Cut(text, ":"); strings.Contains(name, "{{") {
			found = append(found, errs.New(errs.Invalid, "volume %s has a template: give it a fixed name", name))
		}
	}
	for _, text := range s.ExternalVolumes {
		name, _, _ := strings.Cut(text, ":")
		found = append(found, app.Require(allowance.OtherVolumes, "the external volume "+name))
	}
	for _, text := range s.Binds {
		found = append(found, admitBind(app, text))
	}
	return errors.Join(found...)
}

func admitBind(app plugin.App, text string) error {
	m, err := parseMount("binds", text)
	if err != nil {
		return nil // Mounts reports it, once the entry is known.
	}
	isRelative := !filepath.IsAbs(m.Source)
	switch {
	case m.ReadOnly && (m.Source == "/etc/localtime" || m.Source == "/etc/timezone"):
		return nil // Many Compose files take the time zone from the machine.
	case isRelative && (app.Temporary || app.Preview != nil):
		// The platform copies the files of a temporary directory, and a preview only reads others.
		return app.ConfinePath(&m.Source)
	}
	return app.Require(allowance.Directories, m.Source+" of the machine")
}

// checkNotInternal refuses one of Waypoint's own volumes, in any job. The containers of all projects run or trust what
// is in some of them.
func (l *locator) checkNotInternal(name string) error {
	if engine.IsInternalVolume(name, l.Volumes[name].Labels) {
		return errs.New(errs.PermissionDenied, `use "docker": external_volumes: %s belongs to Waypoint itself, `+
			"and no app may mount it: remove it from the list", name)
	}
	return nil
}
