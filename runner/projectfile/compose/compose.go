// Package compose translates the files of Docker Compose to a project file. compose-go reads and merges
// them. The values of variables stay out of the result, and each of its lines has an origin in those files.
//
// It must not evaluate project files, nor read the environment of its process.
package compose

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// The variables that select what is read.
const (
	EnvFile      = "COMPOSE_FILE"
	EnvName      = "COMPOSE_PROJECT_NAME"
	EnvSeparator = "COMPOSE_PATH_SEPARATOR"
	envProfiles  = "COMPOSE_PROFILES"
	envEnvFiles  = "COMPOSE_ENV_FILES"
)

// Options are what Compose files are read with.
type Options struct {
	Values       map[string]string // as in the shell of Docker Compose: they override .env
	Name         string            // of the project, unless files or values name it; default: that of the directory
	Temporary    bool              // the directory is gone when instances run
	Placeholders bool              // if the files cannot be read without more values, use "1" for those that are missing
}

// Position is a place in a Compose file. Line is 0 for the whole file.
type Position struct {
	File         string // absolute
	Line, Column int
}

// Problem is a mistake in the files, or something that has no counterpart.
type Problem struct {
	Position
	Message string
	Service string // "": all
	Refused bool   // the app would be wrong or less safe; otherwise it is a warning
}

func (p *Problem) Error() string { return fmt.Sprintf("%s:%d: %s", p.File, p.Line, p.Message) }

// Translation is what the Compose files of a directory mean.
type Translation struct {
	Name     string
	Apps     []string          // in the order in which they start
	Files    []string          // the Compose files, relative to the directory
	Text     []byte            // the project file
	Origins  []Position        // of its lines
	Values   map[string]string // of its variables
	Used     []string          // the names of all variables that have an effect
	Disabled []string          // services whose profiles are not selected
	Missing  []string          // those that have a placeholder
	Needs    []string          // absolute paths of the files that were read or will be, and of the builds' contexts
	Problems []Problem
}

// Translate reads the Compose files in an absolute directory. If they are invalid, the error is a *Problem.
func Translate(dir string, options Options) (*Translation, error) {
	r := newReader(dir, options)
	project, err := r.load()
	if err != nil && options.Placeholders && len(r.vars.blank) > 0 {
		again := newReader(dir, options)
		again.vars.placeholders = slices.Sorted(maps.Keys(r.vars.blank))
		if loaded, failed := again.load(); failed == nil {
			r, project, err = again, loaded, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return translate(&translator{input: r.input, project: project}), nil
}

// translator translates a project that has been loaded.
type translator struct {
	*input
	project  *types.Project
	problems []Problem
}

func translate(t *translator) *Translation {
	result := &Translation{Name: t.project.Name, Missing: t.vars.placeholders, Disabled: t.project.DisabledServiceNames()}
	for _, file := range t.project.ComposeFiles {
		result.Files = append(result.Files, t.relative(file))
	}
	checkProject(t)
	var apps writer
	for _, config := range startOrder(t) {
		s := &service{translator: t, config: config}
		if config.GetScale() == 0 {
			s.warn("no app is made, because it has no replicas")
			continue
		}
		s.write(&apps)
		result.Apps = append(result.Apps, config.Name)
	}
	if len(result.Apps) == 0 {
		t.report(true, "", t.files.find("services"), "no service is to run: add one, or select profiles with "+envProfiles)
	}
	w := writer{at: t.files.find("name")}
	w.line("# Translated from %s. Waypoint now reads this file instead.", strings.Join(strings.Fields(strings.Join(result.Files, ", ")), " "))
	w.line("# Apps start in this order. Run \"waypoint up\" to build, deploy and release them.")
	w.line("project = %s", quote(result.Name))
	result.Values = t.vars.declare(&w, t.input)
	w.append(&apps)
	result.Text, result.Origins = w.format(), w.origins
	result.Used, result.Needs = slices.Sorted(maps.Keys(t.vars.used)), slices.Sorted(maps.Keys(t.needs))
	slices.SortStableFunc(t.problems, func(a, b Problem) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line)) })
	result.Problems = t.problems
	return result
}

func (t *translator) report(refused bool, service string, at Position, message string) {
	t.problems = append(t.problems, Problem{Position: at, Message: message, Service: service, Refused: refused})
}

// startOrder returns the services after those that they depend on. Docker Compose starts all others at once, but here each
// must be ready before the next one starts. So databases come first, and services with a URL last.
func startOrder(t *translator) []*types.ServiceConfig {
	rank := func(name string) int {
		s := service{translator: t, config: t.serviceConfig(name)}
		if s.isDatabase() {
			return 0
		}
		if s.webPort() == nil {
			return 1
		}
		return 2
	}
	names := t.project.ServiceNames()
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(t.files.find("services", a).Line, t.files.find("services", b).Line))
	})
	var all []*types.ServiceConfig
	seen := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if seen[name] {
			return
		}
		seen[name] = true
		config := t.serviceConfig(name)
		for _, other := range names {
			if _, needed := config.DependsOn[other]; needed {
				visit(other)
			}
		}
		all = append(all, config)
	}
	for _, name := range names {
		visit(name)
	}
	return all
}

func (t *translator) serviceConfig(name string) *types.ServiceConfig {
	config := t.project.Services[name]
	return &config
}

// relative returns an absolute path as the project file has it.
func (r *input) relative(path string) string {
	if below, err := filepath.Rel(r.dir, path); err == nil {
		return below
	}
	return path
}
