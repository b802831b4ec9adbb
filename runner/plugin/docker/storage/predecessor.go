package storage

import (
	"slices"
	"strconv"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Volumes outlive their project. This file keeps a new project of the same name from getting these volumes
// unasked.

// checkInheritance returns an error if a destroyed project has left data under the name of a volume that is new to this
// project. The source is the name that the volume would have in the engine.
func (l *locator) checkInheritance(name, source string) error {
	if err := l.checkOwner(source); err != nil {
		return err
	}
	at := slices.IndexFunc(l.req.Known.Left, func(v plugin.Volume) bool { return v.Name == name })
	if at < 0 || l.req.Known.Here {
		return nil
	}
	left := l.req.Known.Left[at]
	// If the old volume was on this machine, checkOwner has found that it is gone. A volume that checkOwner has
	// accepted is the project's own.
	if left.Missing || (l.Expects(left) && !left.HasCopies()) || l.Contains(source) {
		return nil
	}
	return errs.New(errs.Conflict, "volume %s on %s has the data of a destroyed project %s. To use that data, %s; "+
		"to start without it, add -volumes-here", left.Source, left.Host, l.req.App.Project, l.req.Known.InheritRemedy)
}

// checkOwner returns an error if a volume on the engine's machine belongs to a destroyed project of the same name.
func (l *locator) checkOwner(source string) error {
	if !l.Contains(source) || l.Has(bySource(l.req.Known.Volumes, source)) {
		return nil
	}
	// Volumes of release 0.1 have no labels, so only the cluster's records can tell that they were left behind.
	leftBehind := bySource(l.req.Known.Left, source).Name != ""
	labels := l.Volumes[source].Labels
	if labels[engine.LabelProject] == l.req.App.Project {
		generation, _ := strconv.ParseUint(labels[engine.LabelGeneration], 10, 32) // Without the label it is 0.
		leftBehind = generation < uint64(l.req.Known.Since)
	}
	if !leftBehind {
		return nil
	}
	return errs.New(errs.Conflict, `volume %s on %s has the data of a destroyed project %s. To use that data, %s; `+
		`to start without it, give the volume another name, or delete the data with "docker volume rm %[1]s"`,
		source, l.Settings.Name, l.req.App.Project, l.req.Known.InheritRemedy)
}
