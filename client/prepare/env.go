package prepare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/configpb"
	"waypoint/internal/envfile"
)

// maxPastedEnv is the size in bytes of the largest .env file that the web UI takes, as of any file of a project.
const maxPastedEnv = 1 << 20

// EnvImport turns .env files into changes of an app's configuration. Its exported fields are part of the output of
// "waypoint config set -json", and have no values of variables.
type EnvImport struct {
	Added     []string  `json:"added"`
	Changed   []string  `json:"changed"`
	Unchanged []string  `json:"unchanged"`
	Skipped   []EnvNote `json:"skipped"`
	Warnings  []EnvNote `json:"warnings"`
	// Overrides are those of Changed that replace a value of the project file.
	Overrides []string `json:"overrides"`
	// Shadowed are set, but some app keeps the value of its project file.
	Shadowed []string `json:"shadowed"`

	values map[string]string
}

// EnvNote is a remark about a line of a .env file.
type EnvNote struct {
	File    string `json:"file"`
	Line    int    `json:"line"`
	Message string `json:"message"`
}

// NewEnvImport returns an import without variables. Its lists are not nil, so that JSON has no null.
func NewEnvImport() *EnvImport {
	return &EnvImport{
		Added:     []string{},
		Changed:   []string{},
		Unchanged: []string{},
		Skipped:   []EnvNote{},
		Warnings:  []EnvNote{},
		Overrides: []string{},
		Shadowed:  []string{},
		values:    map[string]string{},
	}
}

// Set adds one variable, which overrides those that were read.
func (r *EnvImport) Set(name, value string) { r.values[name] = value }

// Read adds the variables of a file, which override earlier ones. Shell looks up the variables of the user's shell,
// and is nil if there is no shell. Errors begin with the line number.
func (r *EnvImport) Read(file string, raw []byte, shell func(name string) (string, bool)) error {
	// Without a shell, a server reads the text, and only this limit bounds its work.
	if shell == nil && len(raw) > maxPastedEnv {
		return fmt.Errorf("line 1 begins a text of more than %d MiB, which is the limit", maxPastedEnv>>20)
	}
	entries, err := envfile.Parse(raw, func(name string) (string, bool) {
		if shell == nil || isConnectionVariable(name) {
			return "", false
		}
		return shell(name)
	})
	note := func(to *[]EnvNote, line int, format string, args ...any) {
		*to = append(*to, EnvNote{File: file, Line: line, Message: fmt.Sprintf(format, args...)})
	}
	lines := map[string]int{} // the line in which each variable was last set
	for _, entry := range entries {
		if reason := skipReason(entry, shell != nil); reason != "" {
			note(&r.Skipped, entry.Line, "%s", reason)
			continue
		}
		if earlier, ok := lines[entry.Name]; ok {
			note(&r.Skipped, earlier, "%s is set again in line %d", entry.Name, entry.Line)
		}
		if entry.Suspicious != "" {
			note(&r.Warnings, entry.Line, "%s %s", entry.Name, entry.Suspicious)
		}
		if entry.Blank {
			note(&r.Warnings, entry.Line,
				`%s lacks a part: its "$" refers to a variable that is not set. Single quotes keep a "$"`, entry.Name)
		}
		if len(entry.Inherited) > 0 {
			note(&r.Warnings, entry.Line, "%s has the value of $%s in this shell",
				entry.Name, strings.Join(entry.Inherited, " and $"))
		}
		r.values[entry.Name] = entry.Value
		lines[entry.Name] = entry.Line
	}
	return err
}

// isConnectionVariable reports whether a variable is for the command line, which must not pass its token to apps.
func isConnectionVariable(name string) bool { return strings.HasPrefix(name, "WAYPOINT_SERVER_") }

func skipReason(entry envfile.Entry, hasShell bool) string {
	switch {
	case entry.NoValue && (!hasShell || entry.Name != strings.ToUpper(entry.Name)):
		// The message does not repeat the line, which may be the rest of a password.
		return `the line has no "="`
	case entry.NoValue:
		return entry.Name + ` has no "=" and is not set in this shell`
	case !envfile.ValidName(entry.Name):
		return fmt.Sprintf(`%q cannot be a name: use A-Z, a-z, digits and "_"`, entry.Name)
	case isConnectionVariable(entry.Name):
		return entry.Name + " is for the waypoint command, not for apps"
	}
	return ""
}

// Compare is CompareWith for a caller that knows only the variables of exactly that scope.
func (r *EnvImport) Compare(scope *configpb.Scope, current []*configpb.Variable, previews bool) *configpb.SetRequest {
	now := &Surroundings{scope: scope}
	for _, v := range current {
		v = proto.CloneOf(v)
		v.Scope = scope
		now.variables = append(now.variables, v)
	}
	return r.CompareWith(now, previews)
}

// CompareWith records which variables are added, changed and unchanged for the apps, and returns the request that sets the
// added and changed ones. The surroundings must have their values.
func (r *EnvImport) CompareWith(now *Surroundings, previews bool) *configpb.SetRequest {
	request := &configpb.SetRequest{}
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		if now.IsShadowed(name) {
			r.Shadowed = append(r.Shadowed, name)
		}

		old := now.inherited(name)
		differs := old != nil && (old.GetValue() != r.values[name] || old.GetFile() != nil)
		switch own := now.own(name); {
		case now.Overrides(name):
			r.Overrides = append(r.Overrides, name)
			r.Changed = append(r.Changed, name)
		case differs || (own != nil && previews && !own.GetPreviews()):
			r.Changed = append(r.Changed, name)
		case own == nil:
			r.Added = append(r.Added, name)
		default:
			r.Unchanged = append(r.Unchanged, name)
			continue
		}

		change := &configpb.Change{Scope: now.scope, Name: name, Value: r.values[name], Previews: previews}
		request.Changes = append(request.Changes, change)
	}
	return request
}
