package command

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/posener/complete"

	"waypoint/api/configpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/envfile"
	"waypoint/runner/projectfile"
)

const envFileHelp = `-env-file reads a .env file as Docker Compose does: with quotes, "export", comments and
values of several lines. $NAME, ${NAME:-default} and a name without a value stand for a variable of this shell,
or else of an earlier line; single quotes keep a "$". Later files override earlier ones, and arguments all of
them. Variables that are not in the file stay.`

// envFiles holds the flags that import .env files.
type envFiles struct {
	flags  *cli.Flags
	paths  []string
	dryRun bool
}

func envFileFlags(f *cli.Flags) *envFiles {
	e := &envFiles{flags: f}
	f.List(&e.paths, "env-file", complete.PredictFiles("*"),
		"set the variables in this .env `file`, or - for standard input; may be repeated")
	f.Bool(&e.dryRun, "dry-run", "only show what -env-file would change")
	return e
}

func (e *envFiles) check() error {
	switch {
	case len(e.paths) == 0 && e.dryRun:
		return cli.Usagef("-dry-run needs -env-file")
	case len(e.paths) > 0 && (e.flags.IsSet("file") || e.flags.IsSet("if-version")):
		return cli.Usagef("-env-file cannot be combined with -file or -if-version")
	}
	return nil
}

// envImport is the result of importing .env files, and the output with -json. It does not have the values of
// variables.
type envImport struct {
	Variables []output.JSON `json:"variables"` // the variables that were set, as "config set -json" prints them
	Added     []string      `json:"added"`
	Changed   []string      `json:"changed"`
	Unchanged []string      `json:"unchanged"`
	Skipped   []envNote     `json:"skipped"`
	Warnings  []envNote     `json:"warnings"`
}

// envNote is a remark about a line of a .env file.
type envNote struct {
	File    string `json:"file"`
	Line    int    `json:"line"`
	Message string `json:"message"`
}

// run sets the variables of the files and of the arguments, except for variables that already have their value.
func (e *envFiles) run(
	ctx context.Context, env *cli.Env, conn *cli.Connection, scope *configpb.Scope, args []*configpb.Change,
	previews bool,
) error {
	// JSON has empty lists, not null.
	result := &envImport{
		Variables: []output.JSON{},
		Added:     []string{},
		Changed:   []string{},
		Unchanged: []string{},
		Skipped:   []envNote{},
		Warnings:  []envNote{},
	}
	values := map[string]string{}
	for _, path := range e.paths {
		if err := result.read(env, path, values); err != nil {
			return errs.New(errs.Invalid, "read %s: %w", cli.InputName(path), err)
		}
	}
	for _, arg := range args {
		values[arg.GetName()] = arg.GetValue()
	}
	return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		api := configpb.NewConfigClient(cc)
		current, err := api.Get(ctx, &configpb.GetRequest{Scope: scope, Exact: true})
		if err != nil {
			return fmt.Errorf("get configuration of %s: %w", output.ConfigScope(scope), err)
		}
		request := result.compare(scope, values, current.GetVariables(), previews)
		if len(request.GetChanges()) > 0 && !e.dryRun {
			reply, err := api.Set(ctx, request)
			if err != nil {
				return fmt.Errorf("change %s of %s: %w",
					amount.Count(len(request.GetChanges()), "variable"), output.ConfigScope(scope), err)
			}
			if err := checkMarked(request, reply); err != nil {
				return err
			}
			defer warnOverridden(ctx, env, cc, reply.GetVariables())
			for _, v := range reply.GetVariables() {
				result.Variables = append(result.Variables, output.JSON{Message: v})
			}
		}
		if conn.JSON {
			return output.Value(env.Stdout, result)
		}
		return result.write(env, scope, e.dryRun)
	})
}

// read adds the variables of a file to values.
func (r *envImport) read(env *cli.Env, path string, values map[string]string) error {
	raw, err := env.ReadInput(path)
	if err != nil {
		return err
	}
	entries, err := envfile.Parse(raw, func(name string) (string, bool) {
		isSet := slices.ContainsFunc(env.Environ, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
		return env.Getenv(name), isSet && !isConnectionVariable(name)
	})
	note := func(to *[]envNote, line int, format string, args ...any) {
		*to = append(*to, envNote{File: cli.InputName(path), Line: line, Message: fmt.Sprintf(format, args...)})
	}
	lines := map[string]int{} // the line in which each variable was last set
	for _, entry := range entries {
		if reason := skipReason(entry); reason != "" {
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
		values[entry.Name] = entry.Value
		lines[entry.Name] = entry.Line
	}
	return err
}

// isConnectionVariable reports whether a variable is for this command, which must not pass its token to apps.
func isConnectionVariable(name string) bool { return strings.HasPrefix(name, "WAYPOINT_SERVER_") }

func skipReason(entry envfile.Entry) string {
	switch {
	case entry.NoValue && entry.Name != strings.ToUpper(entry.Name):
		// The message does not repeat the line, which may be the rest of a password.
		return `the line has no "="`
	case entry.NoValue:
		return entry.Name + ` has no "=" and is not set in this shell`
	case !projectfile.ValidEnvName(entry.Name):
		return fmt.Sprintf(`%q cannot be a name: use A-Z, a-z, digits and "_"`, entry.Name)
	case isConnectionVariable(entry.Name):
		return entry.Name + " is for the waypoint command, not for apps"
	}
	return ""
}

// compare records which variables are added, changed and unchanged, and returns the request that sets the added and
// changed ones.
func (r *envImport) compare(
	scope *configpb.Scope, values map[string]string, current []*configpb.Variable, previews bool,
) *configpb.SetRequest {
	byName := map[string]*configpb.Variable{}
	for _, v := range current {
		byName[v.GetName()] = v
	}
	request := &configpb.SetRequest{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		old := byName[name]
		switch {
		case old == nil:
			r.Added = append(r.Added, name)
		case old.GetValue() != values[name] || old.GetFile() != nil || (previews && !old.GetPreviews()):
			r.Changed = append(r.Changed, name)
		default:
			r.Unchanged = append(r.Unchanged, name)
			continue
		}
		change := &configpb.Change{Scope: scope, Name: name, Value: values[name], Previews: previews}
		request.Changes = append(request.Changes, change)
	}
	return request
}

func (r *envImport) write(env *cli.Env, scope *configpb.Scope, dryRun bool) error {
	for _, note := range r.Skipped {
		fmt.Fprintf(output.Escaping(env.Stderr), "Skipped %s:%d: %s.\n", note.File, note.Line, note.Message)
	}
	for _, note := range r.Warnings {
		fmt.Fprintf(output.Escaping(env.Stderr), "Warning: %s:%d: %s.\n", note.File, note.Line, note.Message)
	}
	var b strings.Builder
	for _, name := range r.Added {
		b.WriteString("+ " + name + "\n")
	}
	for _, name := range r.Changed {
		b.WriteString("~ " + name + "\n")
	}
	fmt.Fprintf(&b, "For %s: %d added, %d changed, %d unchanged, %d skipped.\n",
		output.ConfigScope(scope), len(r.Added), len(r.Changed), len(r.Unchanged), len(r.Skipped))
	if dryRun {
		b.WriteString("Nothing was set, because of -dry-run.\n")
	}
	_, err := io.WriteString(output.Escaping(env.Stdout), b.String())
	return err
}
