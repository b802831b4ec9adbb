package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"waypoint/internal/envfile"
)

// environment has the variables of a service.
type environment struct {
	files  []string          // expressions that read its env_file
	own    map[string]string // expressions by name
	values map[string]string // of all
}

func (e *environment) expression() string {
	parts := slices.Clone(e.files)
	if len(e.own) > 0 || len(parts) == 0 {
		parts = append(parts, object(e.own))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return "merge(" + strings.Join(parts, ", ") + ")"
}

// expressions returns those for the variables that have a value.
func (s *service) expressions(variables types.MappingWithEquals) map[string]string {
	all := map[string]string{}
	for _, marked := range slices.Sorted(maps.Keys(variables)) {
		name, text := s.vars.value(marked), variables[marked]
		switch {
		case text != nil:
			all[name] = s.vars.named(name, *text)
		case name != marked:
			s.refuse("an item of environment or args has only a reference: write NAME=${NAME}", "environment")
		default:
			s.vars.used[name] = true
		}
	}
	return all
}

func (s *service) environment() *environment {
	e := &environment{own: s.expressions(s.config.Environment), values: map[string]string{}}
	from := map[string]string{} // by name: the expression that reads the file with its value
	for i, file := range s.config.EnvFiles {
		where := []string{"env_file", fmt.Sprint(i)}
		if _, err := os.Stat(file.Path); errors.Is(err, fs.ErrNotExist) {
			if file.Required {
				s.refuse("there is no file "+s.relative(file.Path)+`: create it, or write "required: false"`, where...)
			}
		} else if file.Format != "" {
			s.refuse("env_file cannot have a format: remove it, and put values with $ in single quotes", where...)
		} else if err := s.addEnvFile(e, file.Path, from); err != nil {
			problem := fileProblem(file.Path, err)
			errors.As(err, &problem)
			s.report(true, s.config.Name, problem.Position, problem.Message)
		}
	}
	for name, text := range s.config.Environment {
		if text != nil {
			e.values[name] = s.vars.value(*text)
		}
	}
	return e
}

// addEnvFile adds a file whose references mean the variables of the project, of the service, or of an earlier file.
func (s *service) addEnvFile(e *environment, path string, from map[string]string) error {
	entries, err := s.readEnvFile(path, func(string) (string, bool) { return "1", true })
	if err != nil {
		return err
	}
	defines := func(name string) bool {
		return slices.ContainsFunc(entries, func(entry envfile.Entry) bool { return entry.Name == name })
	}
	outer := map[string]string{}
	entries, err = s.readEnvFile(path, func(name string) (string, bool) {
		if value, ok := s.vars.lookup(name); ok {
			outer[name] = s.vars.expressionOf(reference{variable: s.vars.byName[name]})
			return value, true
		}
		if text := s.config.Environment[name]; text != nil {
			outer[name] = e.own[name]
			return s.vars.value(*text), true
		}
		if from[name] == "" || defines(name) {
			return "", false
		}
		outer[name] = from[name] + "[" + quote(name) + "]"
		return e.values[name], true
	})
	if err != nil {
		return err
	}
	call := "envfile(" + quote(s.relative(path)) + ")"
	if len(outer) > 0 {
		call = strings.TrimSuffix(call, ")") + ", " + object(outer) + ")"
	}
	e.files = append(e.files, call)
	for _, entry := range entries {
		if entry.Blank {
			s.report(false, s.config.Name, Position{path, entry.Line, 1}, entry.Name+" refers to a variable that is not set: put a value with $ in single quotes")
		}
		if !entry.NoValue {
			e.values[entry.Name], from[entry.Name] = entry.Value, call
		}
	}
	return nil
}
