package command

import (
	"fmt"
	"maps"
	"strings"

	"waypoint/command/output"
	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
)

// composeOutline reads the nearest Compose files, for a directory without a project file.
func (s *scope) composeOutline(env *Env, from string) (*projectfile.Outline, error) {
	given, err := s.values(env, "")
	if err != nil {
		return nil, err
	}
	values := projectfile.ShellValues(env.Environ, given)
	dir, err := projectfile.Locate(from, values)
	if err != nil {
		return nil, err
	}
	return projectfile.LoadComposeOutline(dir, values)
}

// composeValues is values for Compose files. A job gets only those variables of the shell that they use.
func (s *scope) composeValues(env *Env, file *projectfile.Outline) (map[string]string, error) {
	values, err := s.values(env, "")
	if err == nil {
		maps.Copy(values, file.Shell)
	}
	return values, err
}

// composeTemplate is projectTemplate for the Compose files in the command's directory. The text is empty if there are none.
func composeTemplate(env *Env, name string) (text, about string, err error) {
	values := projectfile.ShellValues(env.Environ, nil)
	if !compose.Exists(env.Dir, values) {
		return "", "", nil
	}
	if name != "" {
		values[compose.EnvName] = name
	}
	translated, files, warnings, err := projectfile.FromCompose(env.Dir, values)
	if err != nil {
		return "", "", fmt.Errorf("cannot translate the Compose files (see docs/guides/compose.md):\n%w", err)
	}
	for _, warning := range warnings {
		fmt.Fprintf(env.Stderr, "Warning: %s\n", output.Escape(hclfile.Mistakes{warning}.Error()))
	}
	return string(translated), "from " + output.Escape(strings.Join(files, " and ")) + ". From now on, only this file counts.", nil
}
