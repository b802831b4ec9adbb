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
	// files has an expression for each env_file, which reads that file.
	files []string
	// own has the expressions for the variables in the service's environment attribute, by name.
	own map[string]string
	// passed is like own, for the variables that the attribute only names and that have no value yet. The app gets
	// each of them as soon as it has one.
	passed map[string]string
	// values has the values of all variables, from both sources, by name.
	values map[string]string
}

// expression returns the expression for all variables, in which the service's own override those of its files.
func (e *environment) expression() string {
	parts := slices.Clone(e.files)
	if len(e.passed) > 0 {
		parts = append(parts, `{ for name, value in `+object(e.passed)+` : name => value if value != "" }`)
	}
	if len(e.own) > 0 || len(parts) == 0 {
		parts = append(parts, object(e.own))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return "merge(" + strings.Join(parts, ", ") + ")"
}

// listed returns the variables that the attribute environment, or the arguments of a build, list.
func (s *service) listed(variables types.MappingWithEquals) *environment {
	e := &environment{own: map[string]string{}, passed: map[string]string{}, values: map[string]string{}}
	for _, marked := range slices.Sorted(maps.Keys(variables)) {
		name := s.vars.value(marked)
		text := variables[marked]
		switch {
		case text != nil:
			e.own[name] = s.vars.named(name, *text)
		case name != marked:
			s.refuse("an item of environment or args has only a reference: write NAME=${NAME}", "environment")
		default:
			if s.vars.byName[name] == nil {
				s.vars.byName[name] = &variable{name: name}
			}
			e.passed[name] = s.vars.expressionOf(reference{variable: s.vars.byName[name]})
		}
	}
	return e
}

func (s *service) environment() *environment {
	e := s.listed(s.config.Environment)
	// For each variable from an env_file, from has the expression that reads that file.
	from := map[string]string{}
	for i, file := range s.config.EnvFiles {
		where := []string{"env_file", fmt.Sprint(i)}
		_, err := os.Stat(file.Path)
		isMissing := errors.Is(err, fs.ErrNotExist)
		if isMissing && bool(file.Required) {
			s.refuse("there is no file "+s.relative(file.Path)+`: create it, or write "required: false"`, where...)
		} else if isMissing && file.Format != "" {
			s.warn(s.relative(file.Path)+" will not be read when it exists, because it has a format", where...)
		} else if isMissing {
			e.files = append(e.files, s.ifExists(file.Path, "envfile("+quote(s.relative(file.Path))+")"))
		} else if file.Format != "" {
			s.refuse("env_file cannot have a format: remove it, and put values with $ in single quotes", where...)
		} else if err := s.addEnvFile(e, file.Path, from); err != nil {
			var problem *Problem
			if !errors.As(err, &problem) {
				problem = fileProblem(file.Path, err)
			}
			s.refuseAt(s.config.Name, problem.Position, problem.Message)
		} else if !file.Required {
			last := len(e.files) - 1
			e.files[last] = s.ifExists(file.Path, e.files[last])
		}
	}
	for name, text := range s.config.Environment {
		if text != nil {
			e.values[name] = s.vars.value(*text)
		}
	}
	return e
}

// ifExists returns the expression for an env_file that is not required. The call reads the file.
func (s *service) ifExists(path, call string) string {
	return "fileexists(" + quote(s.relative(path)) + ") ? " + call + " : {}"
}

// addEnvFile adds the variables of an env_file. A reference in the file means a variable of the project, of the
// service's environment, or of an earlier env_file, in this order.
func (s *service) addEnvFile(e *environment, path string, from map[string]string) error {
	// The first pass only finds out which names the file defines, so any value will do for its references.
	entries, err := s.readEnvFile(path, func(string) (string, bool) { return "1", true })
	if err != nil {
		return err
	}
	defines := func(name string) bool {
		return slices.ContainsFunc(entries, func(entry envfile.Entry) bool { return entry.Name == name })
	}
	// The second pass collects the expressions for the outer variables that the file refers to.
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
			s.warnAt(s.config.Name, Position{File: path, Line: entry.Line, Column: 1},
				entry.Name+" refers to a variable that is not set: put a value with $ in single quotes")
		}
		if !entry.NoValue {
			e.values[entry.Name] = entry.Value
			from[entry.Name] = call
		}
	}
	return nil
}
