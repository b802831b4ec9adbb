package projectfile

import (
	"fmt"

	"waypoint/errs"
)

// PreviewRemedy says how previews get a value for a variable.
func PreviewRemedy(variable string) string {
	return `store one with "waypoint project apply -only-previews -var ` + variable + `=...", ` +
		"or with -previews to share it with all workspaces"
}

// CheckPath returns an error if Options.PreviewRoot forbids an absolute path.
func (p *Project) CheckPath(path string) error {
	if err := p.evaluator.CheckPath(path); err != nil {
		return errs.New(errs.PermissionDenied, "%w", err)
	}
	return nil
}

// RenderedDir returns the directory with the rendered templates, or "" if none has been rendered yet.
func (p *Project) RenderedDir() string { return p.evaluator.RenderedDir() }

// Restrict lets a function change or refuse all that is decoded from the body from now on. It is called also for a body
// with mistakes, and after the functions of earlier calls.
func (u *Use) Restrict(restrict func(target any) error) { u.restrict = append(u.restrict, restrict) }

func (u *Use) applyRestriction(target any) error {
	for _, restrict := range u.restrict {
		if err := restrict(target); err != nil {
			return fmt.Errorf("%s: %w", u.Position(), err)
		}
	}
	return nil
}
