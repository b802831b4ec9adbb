package cli

import (
	"maps"

	"waypoint/runner/projectfile"
)

// composeOutline reads the nearest Compose files, for a directory without a project file.
func (s *Scope) composeOutline(env *Env, from string) (*projectfile.Outline, error) {
	given, err := s.Variables(env, "")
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

// ComposeVariables is values for Compose files. A job gets only those variables of the shell that they use.
func (s *Scope) ComposeVariables(env *Env, file *projectfile.Outline) (map[string]string, error) {
	values, err := s.Variables(env, "")
	if err == nil {
		maps.Copy(values, file.Shell)
	}
	return values, err
}
