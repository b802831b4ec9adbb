// Package names holds the rules for the names and texts that callers choose. It
// must not know services or state.
package names

import (
	"cmp"
	"regexp"
	"strings"

	"waypoint/api/apppb"
	"waypoint/errs"
	"waypoint/internal/shorten"
)

// DefaultWorkspace is the workspace of an app reference that names none.
const DefaultWorkspace = "default"

var rule = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$`)

// Check returns an error of KIND_INVALID unless value is a valid name for a
// project, app, workspace or similar. What is the kind of object for the
// message, such as "project".
func Check(what, value string) error {
	if value == "" {
		return errs.New(errs.Invalid, "%s name is empty: give one", what)
	}
	if !rule.MatchString(value) {
		return errs.New(errs.Invalid,
			"%s name %q is not allowed: begin with a letter or digit and use at most 64 letters, digits, \"_\", "+
				"\".\" and \"-\"",
			what, Short(value))
	}
	return nil
}

// Optional is Check for a name that may be left out.
func Optional(what, value string) error {
	if value == "" {
		return nil
	}
	return Check(what, value)
}

// Ref checks the reference of an app that is written to and returns it with
// the default workspace filled in. ref itself stays as it is.
func Ref(ref *apppb.Ref) (*apppb.Ref, error) {
	full := &apppb.Ref{
		Project:   ref.GetProject(),
		App:       ref.GetApp(),
		Workspace: ref.GetWorkspace(),
	}
	full.Workspace = cmp.Or(full.Workspace, DefaultWorkspace)
	if err := Check("project", full.Project); err != nil {
		return nil, err
	}
	if err := Check("app", full.App); err != nil {
		return nil, err
	}
	if err := Check("workspace", full.Workspace); err != nil {
		return nil, err
	}
	return full, nil
}

// Filter checks a reference in which empty fields match everything, and never
// returns nil without an error.
func Filter(ref *apppb.Ref) (*apppb.Ref, error) {
	if err := Optional("project", ref.GetProject()); err != nil {
		return nil, err
	}
	if err := Optional("app", ref.GetApp()); err != nil {
		return nil, err
	}
	if err := Optional("workspace", ref.GetWorkspace()); err != nil {
		return nil, err
	}
	return &apppb.Ref{
		Project:   ref.GetProject(),
		App:       ref.GetApp(),
		Workspace: ref.GetWorkspace(),
	}, nil
}

// Text returns an error of KIND_INVALID if a text holds control characters other
// than newline and tab.
func Text(what, value string) error {
	for _, r := range value {
		isControl := r < ' ' || r == 0x7f
		if isControl && r != '\n' && r != '\t' {
			return errs.New(errs.Invalid, "%s holds the control character %U: remove it", what, r)
		}
	}
	return nil
}

// Short returns a caller's text short enough to repeat it in an error.
func Short(text string) string {
	return shorten.Bytes(strings.ToValidUTF8(text, "?"), 80)
}
