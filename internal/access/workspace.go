package access

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/shorten"
)

// Workspaces are the workspaces to which a token or a rule is limited. Each entry is a name, or the beginning of names
// followed by "*". An empty list stands for all workspaces, and for what they share.
type Workspaces []string

var workspacePattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}\*?$`)

// Check returns an error of kind Invalid if an entry is malformed.
func (w Workspaces) Check() error {
	for _, entry := range w {
		if !workspacePattern.MatchString(entry) {
			return errs.New(errs.Invalid,
				`%q names no workspaces: give a name like "staging", or the beginning of names like "pr-*"`,
				shorten.Bytes(entry, 80))
		}
	}
	return nil
}

// Has reports whether a workspace is in the list. For a pattern, it reports whether all matching names are.
func (w Workspaces) Has(name string) bool {
	return len(w) == 0 || slices.ContainsFunc(w, func(entry string) bool {
		prefix, isPattern := strings.CutSuffix(entry, "*")
		return entry == name || isPattern && strings.HasPrefix(name, prefix)
	})
}

// Covers reports whether the list has all workspaces of another one.
func (w Workspaces) Covers(other Workspaces) bool {
	if len(other) == 0 {
		return len(w) == 0
	}
	return !slices.ContainsFunc(other, func(entry string) bool { return !w.Has(entry) })
}

// Default returns the workspace to show where a user has named none: the usual one if the list has it, and otherwise
// the first entry that is no pattern. It returns "" if there is none.
func (w Workspaces) Default(usual string) string {
	if w.Has(usual) {
		return usual
	}
	for _, entry := range w {
		if !strings.HasSuffix(entry, "*") {
			return entry
		}
	}
	return ""
}

// String names the workspaces for people: "pr-*, staging".
func (w Workspaces) String() string { return strings.Join(w, ", ") }

// Suffix returns what follows the projects in the description of a token: ", only in pr-*, staging", or nothing.
func (w Workspaces) Suffix() string {
	if len(w) == 0 {
		return ""
	}
	return ", only in " + w.String()
}

// Workspaces returns the workspaces to which a user's token is limited. It is empty for other callers.
func (s Scope) Workspaces() Workspaces { return s.workspaces }

// LimitedToWorkspaces reports whether the caller is a user whose token is limited to workspaces.
func (s Scope) LimitedToWorkspaces() bool { return len(s.workspaces) > 0 }

// WithTests returns a scope in which the fork of a rehearsal or a test has the rights of its source, whatever its name.
// That fork has the source's data and secrets. The function returns the source of such a fork, and otherwise "".
func (s Scope) WithTests(tested func(project, workspace string) string) Scope {
	s.tested = tested
	return s
}

// decidingWorkspace returns the workspace that a token must have for an object.
func (s Scope) decidingWorkspace(o Object) string {
	if s.tested == nil || !s.LimitedToWorkspaces() || o.Workspace == "" {
		return o.Workspace
	}
	return cmp.Or(o.Tested, s.tested(o.Project, o.Workspace), o.Workspace)
}

// inSource returns an object of a test as one of the tested workspace, if the caller is a job that rehearses.
func (s Scope) inSource(o Object) Object {
	if s.rehearses && s.tested != nil && o.Workspace != "" {
		o.Workspace = cmp.Or(o.Tested, s.tested(o.Project, o.Workspace), o.Workspace)
	}
	return o
}

// CheckWorkspaceOf is CheckWorkspace for a workspace whose project is known.
func (s Scope) CheckWorkspaceOf(project, name string) error {
	return s.CheckWorkspace(s.decidingWorkspace(Object{Project: project, Workspace: name}))
}

// CheckWorkspace returns an error of kind PermissionDenied if a user's token is not for the workspace. The empty name
// stands for what all workspaces share. The error does not tell whether the workspace exists.
func (s Scope) CheckWorkspace(name string) error {
	switch {
	case s.workspaces.Has(name):
		return nil
	case name == "":
		return errs.New(errs.PermissionDenied, "this concerns all workspaces, and the token is limited to %s: "+
			"add -workspace if the command has it, or ask somebody whose token is for the whole project", s.workspaces)
	}
	return errs.New(errs.PermissionDenied,
		"this is about workspace %q, and the token is limited to %s: choose a workspace with -workspace",
		shorten.Bytes(name, 80), s.workspaces)
}

// coversWorkspaces is the part of Covers that concerns the workspaces of a user's token.
func (s Scope) coversWorkspaces(other Scope) bool {
	if s.workspaces.Covers(other.workspaces) {
		return true
	}
	// The scope of a job names its workspace in its objects.
	outside := func(o Object) bool { return !s.workspaces.Has(s.decidingWorkspace(o)) }
	return len(other.within) > 0 && !slices.ContainsFunc(other.within, outside)
}

// WorkspacesUnsupported returns the error for a limit to workspaces that some server would ignore.
func WorkspacesUnsupported() error {
	return errs.New(errs.Unimplemented, "a limit to workspaces needs release 0.3 on all servers, "+
		`because older ones would ignore it: see "waypoint operator upgrade check"`)
}
