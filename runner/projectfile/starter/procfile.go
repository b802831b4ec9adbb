package starter

import (
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/projectfile"
)

func (s sources) fromProcfile() (*Project, error) {
	text, err := s.read("Procfile")
	if err != nil {
		return nil, err
	}
	types, err := processTypes(string(text))
	if err != nil {
		return nil, err
	}
	var apps []app
	for _, name := range types {
		switch name {
		case "web":
			apps = slices.Insert(apps, 0, app{Name: name, ProcessType: name})
		case "release", "console", "rake":
			// By Heroku's conventions, these processes do not keep running.
		default:
			apps = append(apps, app{Name: name, ProcessType: name, IsWorker: true})
		}
	}
	if len(apps) == 0 {
		apps = []app{{Name: "web"}}
	}
	apps[0].RunsRelease = slices.Contains(types, "release")
	return s.withBuildpacks("with the processes of the Procfile, which buildpacks build.", apps...)
}

// processTypes returns the names of a Procfile's processes in their order, each once. The commands are left to the
// buildpacks, so later changes to them take effect.
func processTypes(procfile string) ([]string, error) {
	process := regexp.MustCompile(`^([\w-]+)\s*:\s*\S`)
	var types []string
	for i, line := range strings.Split(procfile, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		match := process.FindStringSubmatch(line)
		if match == nil {
			return nil, errs.New(errs.Invalid, `line %d of the Procfile must have the form "NAME: COMMAND"`, i+1)
		}
		// Heroku's buildpack changes names in this way.
		name := strings.ReplaceAll(strings.ToLower(match[1]), "_", "-")
		if !projectfile.ValidName(name) {
			return nil, errs.New(errs.Invalid, "line %d of the Procfile: a name %s", i+1, projectfile.NameRule)
		}
		if !slices.Contains(types, name) {
			types = append(types, name)
		}
	}
	return types, nil
}
