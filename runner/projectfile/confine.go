package projectfile

import (
	"cmp"
	"fmt"

	"waypoint/errs"
	"waypoint/runner/projectfile/eval"
)

// PreviewRemedy says how previews get a value for a variable.
func PreviewRemedy(variable string) string {
	return `store one with "waypoint project apply -only-previews -var ` + variable + `=...", ` +
		"or with -previews to share it with all workspaces"
}

// Limit keeps a project file from the files, the environment and the programs of the runner's user.
type Limit struct {
	// Root is the directory with all files that have come with the project file.
	Root string
	// Environ is the runner's whole environment. No variable gets a value from it.
	Environ []string
	// Refuse returns the error for what is forbidden.
	Refuse func(what string) error
}

// root returns the directory outside of which no file is read, or "".
func (o Options) root() string { return cmp.Or(o.PreviewRoot, o.Limit.Root) }

// checkSources returns an error if the limit keeps a variable from its value, so that it would take its default.
func (limit Limit) checkSources(block variableBlock, e *eval.Evaluator) error {
	if _, isSet := lookupEnv(limit.Environ, append([]string{EnvPrefix + block.Name}, block.Env...)); isSet {
		return limit.Refuse("the runner's environment")
	}
	if limit.Root == "" || block.EnvFile == "" {
		return nil
	}
	return e.CheckPath(e.Path(block.EnvFile))
}

// CheckPath returns an error if Options.PreviewRoot or Options.Limit forbids an absolute path.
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
