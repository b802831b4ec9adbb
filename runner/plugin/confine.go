package plugin

import (
	"context"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"

	"waypoint/internal/allowance"
)

// Confinable is a body that previews and limited tokens can use. The bodies of all built-in plugins are Confinable.
type Confinable interface {
	// Confine changes the body so that it reaches nothing of other workspaces or of the runner's machine. A body that
	// is written for production should still work, so Confine returns an error only if it can neither leave a setting
	// out nor replace it. It is called each time that the body has been decoded, and values may be missing.
	Confine(app App) error
	// Admit returns an error if the body needs an allowance that the app's job is forbidden. It leaves nothing out,
	// because an ordinary workspace must not start without its data. It is called like Confine, and after it.
	Admit(app App) error
}

// EnvironmentSetter is the body of a platform that gives instances variables of its own.
type EnvironmentSetter interface {
	// Environments returns the variables of each container or process. The caller may delete entries.
	Environments() []map[string]string
}

// Preview has what plugins need to keep an app within its preview or its fork.
type Preview struct {
	// IsFork says that the workspace is a fork and no preview. Its user is trusted, so it may read all that it names.
	IsFork bool
	// Copied has the names of a fork's volumes with copies.
	Copied []string
	// ProjectDir is as in KnownVolumes.
	ProjectDir string
	// CheckPath returns an error unless a clean, absolute path stays in the repository.
	CheckPath func(path string) error
	// Warn tells the user, once, what is different in the preview. The text follows the name of the app.
	Warn func(text string)
}

// LeaveOut gives a setting its zero value, with a warning if it had another.
func LeaveOut[T any](p *Preview, name string, setting *T) {
	value := reflect.ValueOf(setting).Elem()
	isEmpty := (value.Kind() == reflect.Slice || value.Kind() == reflect.Map) && value.Len() == 0
	if !isEmpty && !value.IsZero() {
		p.Warn("goes without " + name)
	}
	value.SetZero()
}

// ConfinePath returns an error if the app's job is confined, and a path leads out of its files. The path may be
// relative to the app's directory. It is cleaned, so that other programs read it in the same way.
func (a App) ConfinePath(path *string) error {
	check := a.CheckPath
	if check == nil && a.Preview != nil {
		check = a.Preview.CheckPath
	}
	if check == nil || *path == "" {
		return nil
	}
	*path = filepath.Clean(*path)
	if filepath.IsAbs(*path) {
		return check(*path)
	}
	return check(filepath.Join(a.Dir, *path))
}

// Forbids reports whether the app's job must do without an allowance.
func (a App) Forbids(name string) bool { return slices.Contains(a.Forbidden, name) }

// Refuse returns the error for something that needs a forbidden allowance, with the command by which an admin allows
// it. What is a noun, such as "the network proxy".
func (a App) Refuse(name, what string) error { return allowance.Refuse(a.Project, name, what) }

// Require returns the error of Refuse if the allowance is forbidden, and otherwise nil.
func (a App) Require(name, what string) error {
	if a.Forbids(name) {
		return a.Refuse(name, what)
	}
	return nil
}

type withoutLoginsKey struct{}

// WithoutLogins marks the context of a project's job that must not use the logins of the runner's user.
func WithoutLogins(ctx context.Context, project string) context.Context {
	return context.WithValue(ctx, withoutLoginsKey{}, project)
}

// CheckLogins returns an error with the admin's command if the context is from WithoutLogins.
func CheckLogins(ctx context.Context) error {
	if project, isMarked := ctx.Value(withoutLoginsKey{}).(string); isMarked {
		return allowance.Refuse(project, allowance.RunnerUser, "the runner's logins")
	}
	return nil
}

// missingLogin matches the words in which engines and builders report that a registry wants a login.
var missingLogin = regexp.MustCompile(`(?i)unauthorized|unauthenticated|forbidden|access denied|: denied|` +
	`failed to authorize|authorization failed|authentication required|no basic auth credentials`)

// LoginsHint returns the end of a message about a failure whose text suggests that it is due to WithoutLogins. It is
// empty for other failures, so that nobody asks for a far-reaching allowance in vain.
func LoginsHint(ctx context.Context, failure string) string {
	if err := CheckLogins(ctx); err != nil && missingLogin.MatchString(failure) {
		return "; if an image needs a login, put that into the project file, because " + err.Error()
	}
	return ""
}
